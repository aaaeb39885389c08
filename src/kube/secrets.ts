/** Reads the Secrets that hold credentials. */
import { systemAccount } from "../api/names.ts";
import { KubeError } from "./errors.ts";
import { secretKind } from "./kinds.ts";
import type { KubeClient } from "./types.ts";

export interface SecretFailure {
  kind: "unready";
  reason: "SecretForbidden" | "SecretMissing" | "SecretInvalid";
  message: string;
}

/** What error messages suggest. */
interface SecretHints {
  /** Namespace of the controller's service account. */
  system: string;
  /** Name of the Role that would grant access. */
  role: string;
  /** The keys that the Secret needs. */
  contents: string;
}

/** @throws KubeError if the API server is unavailable. */
export const readSecret = async (
  client: Pick<KubeClient, "get">,
  { namespace, name }: { namespace: string; name: string },
  { system, role, contents }: SecretHints,
  signal?: AbortSignal,
): Promise<{ kind: "read"; version: string; text: (key: string) => string | undefined } | SecretFailure> => {
  try {
    const found = await client.get(secretKind, { namespace, name }, signal);
    if (found.outcome === "absent") {
      const message = `there is no Secret ${namespace}/${name}: create it with ${contents}`;
      return { kind: "unready", reason: "SecretMissing", message };
    }
    const { data, metadata } = found.object;
    return {
      kind: "read",
      version: `${metadata.uid}/${metadata.resourceVersion}`,
      text: (key) => (data?.[key] === undefined ? undefined : Buffer.from(data[key], "base64").toString()),
    };
  } catch (error) {
    if (!(error instanceof KubeError) || error.code !== "forbidden") throw error;
    const message =
      `Fenceline may not read Secret ${namespace}/${name}. Grant access with: ` +
      `kubectl create role ${role} -n ${namespace} --verb=get --resource=secrets --resource-name=${name}; ` +
      `kubectl create rolebinding ${role} -n ${namespace} --role=${role} --serviceaccount=${system}:${systemAccount}`;
    return { kind: "unready", reason: "SecretForbidden", message };
  }
};
