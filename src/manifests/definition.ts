/** Builds a CustomResourceDefinition from zod schemas. */
import { z } from "zod";
import { type Definition, rules } from "../api/crd.ts";
import { group, version } from "../api/names.ts";
import { releaseVersion, versionAnnotation } from "../api/release.ts";

/** A JSON object as it is written to YAML. */
export type JsonSchema = { [key: string]: unknown };

/** Converts to a structural schema, which cannot have closed objects, `propertyNames` or bounds of 2^53. */
const openApi = (schema: z.ZodType): JsonSchema => {
  const { $schema: _, ...rest } = z.toJSONSchema(schema, {
    target: "openapi-3.0",
    io: "input",
    override: ({ jsonSchema }) => {
      delete jsonSchema.propertyNames;
      if ("x-kubernetes-preserve-unknown-fields" in jsonSchema) delete jsonSchema.additionalProperties;
      if (jsonSchema.type !== "integer") return;
      jsonSchema.format ??= "int32";
      if (jsonSchema.format !== "int64") return;
      delete jsonSchema.minimum;
      delete jsonSchema.maximum;
    },
  });
  return rest;
};

export const customResourceDefinition = (definition: Definition) => ({
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: {
    name: `${definition.plural}.${group}`,
    labels: { "app.kubernetes.io/name": "fenceline" },
    annotations: { [versionAnnotation]: releaseVersion },
  },
  spec: {
    group,
    scope: definition.scope,
    names: {
      kind: definition.kind,
      listKind: `${definition.kind}List`,
      plural: definition.plural,
      singular: definition.singular,
      shortNames: definition.shortNames,
      categories: ["fenceline"],
    },
    versions: [
      {
        name: version,
        served: true,
        storage: true,
        subresources: { status: {} },
        additionalPrinterColumns: definition.columns,
        schema: {
          openAPIV3Schema: {
            type: "object",
            description: definition.description,
            ...(definition.spec.safeParse(undefined).success ? {} : { required: ["spec"] }),
            properties: {
              apiVersion: { type: "string", description: `API version: ${group}/${version}.` },
              kind: { type: "string", description: `Always ${definition.kind}.` },
              metadata: { type: "object" },
              spec: openApi(definition.spec),
              status: openApi(definition.status),
            },
            ...(definition.rules === undefined ? {} : rules(...definition.rules)),
          },
        },
      },
    ],
  },
});
