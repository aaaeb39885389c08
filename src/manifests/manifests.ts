/** Generates the YAML in `crds/` and `deploy/policies/`. */
import { Document } from "yaml";
import { customResourceDefinition, definitions, type JsonSchema } from "./definition.ts";
import { imageRepository } from "../api/injection.ts";
import { group, systemAccount, systemNamespace } from "../api/names.ts";
import { policies } from "./policies.ts";

export const notice = "Generated from src/api and src/manifests by `npm run generate`: change it there.";

export const yaml = (objects: readonly JsonSchema[]): string =>
  `# ${notice}\n${objects
    .map((object) => new Document(object, { aliasDuplicateObjects: false }).toString({ lineWidth: 0 }))
    .join("---\n")}`;

/** The repository-relative path and content of each CRD file. */
export const definitionFiles = (): [string, string][] =>
  definitions.map((definition) => [
    `crds/${group}_${definition.plural}.yaml`,
    yaml([customResourceDefinition(definition)]),
  ]);

/** The repository-relative path and content of each policy file. */
export const policyFiles = (): [string, string][] =>
  policies({ systemNamespace, accounts: [systemAccount], agentRepository: imageRepository }).map(
    ({ name, objects }) => [`deploy/policies/${name}.yaml`, yaml(objects)],
  );
