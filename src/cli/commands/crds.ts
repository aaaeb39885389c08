import { definitionFiles, notice, policyFiles } from "../../manifests/manifests.ts";

/** The definitions as one YAML stream for `kubectl apply -f -`; with `policies` also the admission policies. */
export const crds = (policies: boolean): string =>
  [...definitionFiles(), ...(policies ? policyFiles() : [])]
    // Where they come from is of no use outside of the repository.
    .map(([, text]) => text.replace(`# ${notice}\n`, ""))
    .join("---\n");
