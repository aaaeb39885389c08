/** Reads database credentials from Secrets. */
import type { DatabaseLogin } from "../api/database-login.ts";
import { systemAccount } from "../api/names.ts";
import { KubeError } from "./errors.ts";
import { secretKind } from "./kinds.ts";
import type { KubeClient } from "./types.ts";

export type CredentialResult =
  | { kind: "read"; login: DatabaseLogin; version: string }
  | { kind: "unready"; reason: "SecretForbidden" | "SecretMissing" | "SecretInvalid"; message: string };

export interface SecretRef {
  name: string;
  key: string;
}

/** Optional Secret key with the database's CA certificates. */
const caKey = "ca.crt";

const forbidden = (namespace: string, name: string, system: string): string =>
  `Fenceline may not read Secret ${namespace}/${name}. Grant access with: ` +
  `kubectl create role fenceline-database -n ${namespace} --verb=get --resource=secrets --resource-name=${name}; ` +
  `kubectl create rolebinding fenceline-database -n ${namespace} --role=fenceline-database --serviceaccount=${system}:${systemAccount}`;

/** Prefixes an error message with the Secret and key that it refers to. */
export const inSecret = (namespace: string, { name, key }: SecretRef, message: string): string =>
  `Secret ${namespace}/${name}, key ${key}: ${message}`;

/** @throws KubeError if the API server is unavailable. */
export const readCredential = async (
  client: Pick<KubeClient, "get">,
  system: string,
  namespace: string,
  { name, key }: SecretRef,
  signal?: AbortSignal,
): Promise<CredentialResult> => {
  const unready = (reason: Extract<CredentialResult, { kind: "unready" }>["reason"], message: string) =>
    ({ kind: "unready", reason, message }) as const;
  try {
    const found = await client.get(secretKind, { namespace, name }, signal);
    if (found.outcome === "absent")
      return unready("SecretMissing", `there is no Secret ${namespace}/${name}: create it with key ${key}`);
    const { data, metadata } = found.object;
    const text = (of: string) =>
      data?.[of] === undefined ? undefined : Buffer.from(data[of], "base64").toString("utf8");
    const url = text(key);
    if (url === undefined)
      return unready("SecretInvalid", `Secret ${namespace}/${name} has no key ${key}: put the URL there`);
    const [cert, privateKey] = [text("tls.crt"), text("tls.key")];
    const certificate = cert && privateKey ? { cert, key: privateKey } : undefined;
    return {
      kind: "read",
      login: { url, ca: text(caKey), certificate },
      version: `${metadata.uid}/${metadata.resourceVersion}`,
    };
  } catch (error) {
    if (error instanceof KubeError && error.code === "forbidden")
      return unready("SecretForbidden", forbidden(namespace, name, system));
    throw error;
  }
};
