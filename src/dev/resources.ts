/** Creates FencedResources, their Secrets and FencedTasks, from manifests or on first use. */
import { z } from "zod";
import type { CustomProfiles } from "../api/crds/gateway-profile/profile.ts";
import type { FencedResource } from "../api/crds/fenced-resource.ts";
import { resourceSpec } from "../api/crds/resource-spec.ts";
import { apiVersion, group } from "../api/names.ts";
import { resourceText } from "../api/text.ts";
import { unguarded } from "../coordinator/grants/responses.ts";
import { resolveProfile } from "../gateway/profiles.ts";
import { fencedResourceKind, fencedTaskKind, namespaceKind, secretKind } from "../kube/kinds.ts";
import { keyOf, type LockName, type ResourceName } from "../kube/leases.ts";
import type { Draft, Kind, KubeClient, KubeObject, WriteResult } from "../kube/types.ts";
import { problemError } from "../runtime/problem-error.ts";
import { checkRules, type DevRule, resourceRules, taskRules } from "./crd-rules.ts";
import { type DevDatabase, renderLoginSecret } from "./database.ts";
import { fieldError, type Manifest } from "./manifests.ts";
import { adaptToEmbedded } from "./transactions.ts";
import { buildUndeclaredSpec, notReady, undeclaredSecret, type UndeclaredSettings } from "./undeclared.ts";
import { messageOf } from "../core/message.ts";

export interface DevResources {
  /** Continues with the resources that `--keep` restored. Their Secrets still contain the previous run's database URL. */
  resume(): Promise<void>;
  ensureNamespace(name: string): Promise<void>;
  /** Creates an undeclared resource and waits until it is ready. @throws ProblemError if it has no status yet. */
  ensure(resource: LockName): Promise<void>;
  /**
   * Like `ensure`, for an acquire request. It also throws while the status reports a missing guard: the controller
   * writes the status after it installs the guard, and a grant in between would be Advisory.
   */
  admit(resource: LockName): Promise<void>;
  /** Creates an undeclared task for the resource of the same name. */
  ensureTask(task: ResourceName): Promise<void>;
  /** Like `kubectl apply`. Throws if the manifest is rejected. */
  apply(manifest: Manifest): Promise<void>;
}

/** How long to wait for a new resource to become ready. */
const readyTimeoutMs = 5_000;

/** Undefined until the controller has finished the first reconcile. */
const readReadiness = ({ status }: FencedResource): string | undefined =>
  status?.conditions?.find(({ type }) => type === "Ready")?.status;

const isUnguarded = ({ status }: FencedResource): boolean =>
  status?.conditions?.find(({ type }) => type === "BoundaryGuarded")?.reason === "BoundaryNotInstalled";

const check = <T>(result: WriteResult<T>, what: string): void => {
  if (result.outcome !== "ok" && result.outcome !== "exists") throw new Error(`${what}: ${result.message}`);
};

/** Invalid names are left for the coordinator API to reject. */
const isName = (resource: ResourceName): boolean => resourceText.safeParse(keyOf(resource)).success;

/** The first field of `given` that the schema dropped. */
const unknownField = (given: unknown, taken: unknown, at: string): string | undefined => {
  if (typeof given !== "object" || given === null || typeof taken !== "object" || taken === null)
    return undefined;
  for (const [name, value] of Object.entries(given)) {
    if (!(name in taken)) return `${at}.${name}`;
    const inner = unknownField(value, Reflect.get(taken, name), `${at}.${name}`);
    if (inner !== undefined) return inner;
  }
  return undefined;
};

/** Validates a manifest's spec and applies defaults, as the API server would. */
const parseSpec = <T extends { spec: object }>(
  kind: Kind<KubeObject & T>,
  name: ResourceName,
  manifest: object,
): T["spec"] => {
  const metadata = { ...name, uid: "new", resourceVersion: "1" };
  const { spec } = kind.parse({ ...manifest, apiVersion, kind: kind.kind, metadata });
  const unknown = unknownField((manifest as { spec?: unknown }).spec, spec, "spec");
  if (unknown !== undefined) throw new Error(`unknown field ${unknown}: correct its name, or remove it`);
  return spec;
};

const checkProfile = ({ boundary }: FencedResource["spec"], profiles: CustomProfiles): void => {
  if (boundary.gateway !== undefined && resolveProfile(boundary.gateway, profiles) === undefined)
    throw new Error(
      `unknown profile ${boundary.gateway.profile}: define it with --profiles, or see fenceline docs reference/gateway-profiles`,
    );
};

/** Updated to trigger reconciliation of a resource. */
const reconcileAnnotation = `${group}/dev-asked`;

/** Marks generated Secrets, whose URL is refreshed on each run. */
const managedLabels = { "app.kubernetes.io/managed-by": "fenceline-dev" };

const encode = (stringData: Record<string, string>): Record<string, string> =>
  Object.fromEntries(
    Object.entries(stringData).map(([key, text]) => [key, Buffer.from(text).toString("base64")]),
  );

export const makeDevResources = (
  deps: UndeclaredSettings & {
    client: KubeClient;
    /** The default database, if `--postgres` started it. */
    embedded?: DevDatabase | undefined;
    profiles?: CustomProfiles;
    /** Receives each error that a cluster would report for an accepted object. */
    warn?: ((text: string) => void) | undefined;
  },
): DevResources => {
  const { client, clock, database } = deps;

  const ensureNamespace = async (name: string): Promise<void> =>
    check(await client.create(namespaceKind, { metadata: { name } }), `namespace ${name}`);

  /** Returns whether the Secret has the login of this run's database, and not one from the manifests. */
  const ensureLogin = async (namespace: string, { name, key }: { name: string; key: string }) => {
    if (database === undefined) return false;
    const data = encode(renderLoginSecret(database, key));
    const found = await client.get(secretKind, { namespace, name });
    if (found.outcome === "absent") {
      const metadata = { namespace, name, labels: managedLabels };
      check(await client.create(secretKind, { metadata, data }), `Secret ${name}`);
    } else if (found.object.metadata.labels?.["app.kubernetes.io/managed-by"] === "fenceline-dev")
      check(
        await client.patch(
          secretKind,
          { namespace, name },
          { data: { "ca.crt": null, "tls.crt": null, "tls.key": null, ...data } },
        ),
        `Secret ${name}`,
      );
    else return false;
    return true;
  };

  const write = async <T extends KubeObject & { spec: object }>(
    kind: Kind<T>,
    { namespace, name }: ResourceName,
    spec: T["spec"],
  ): Promise<void> => {
    const found = await client.get(kind, { namespace, name });
    const draft = { apiVersion, kind: kind.kind, metadata: { namespace, name }, spec } as unknown as Draft<T>;
    check(
      found.outcome === "absent"
        ? await client.create(kind, draft)
        : await client.update(kind, { ...found.object, spec }),
      `${kind.kind} ${namespace}/${name}`,
    );
  };

  const validate = async <T extends KubeObject & { spec: object }>(
    kind: Kind<T>,
    rules: readonly DevRule<T>[],
    object: ResourceName,
    spec: T["spec"],
  ): Promise<void> => {
    const found = await client.get(kind, object);
    const old = found.outcome === "found" ? found.object : undefined;
    for (const error of checkRules(rules, { name: object.name, spec }, old))
      deps.warn?.(`a cluster would reject ${kind.kind} ${keyOf(object)}: ${error}`);
  };

  const applyResource = async ({ namespace, name }: ResourceName, manifest: object): Promise<void> => {
    const spec = parseSpec(fencedResourceKind, { namespace, name }, manifest);
    await validate(fencedResourceKind, resourceRules, { namespace, name }, spec);
    checkProfile(spec, deps.profiles ?? {});
    const { postgresql } = spec.boundary;
    if (postgresql !== undefined) {
      const isOwnLogin = await ensureLogin(namespace, postgresql.secretRef);
      if (isOwnLogin && deps.embedded !== undefined)
        Object.assign(postgresql, await adaptToEmbedded(postgresql, deps.embedded, clock));
      // This login also installs the guards of undeclared resources.
      if (postgresql.manage && isOwnLogin) postgresql.adminSecretRef ??= postgresql.secretRef;
      if (postgresql.adminSecretRef !== undefined) await ensureLogin(namespace, postgresql.adminSecretRef);
    }
    await write(fencedResourceKind, { namespace, name }, spec);
  };

  /** Drops `jobTemplate`: in development, `fenceline exec --task` runs the attempts. */
  const applyTask = async ({ namespace, name }: ResourceName, manifest: object): Promise<void> => {
    const { jobTemplate: _, ...spec } = parseSpec(fencedTaskKind, { namespace, name }, manifest);
    await validate(fencedTaskKind, taskRules, { namespace, name }, spec);
    await write(fencedTaskKind, { namespace, name }, spec);
  };

  const applySecret = async (manifest: Manifest): Promise<void> => {
    const {
      metadata,
      data = {},
      stringData = {},
    } = manifest as Manifest & Record<"data" | "stringData", Record<string, string> | undefined>;
    const draft = { metadata, data: { ...data, ...encode(stringData) } };
    const found = await client.get(secretKind, metadata);
    check(
      found.outcome === "absent"
        ? await client.create(secretKind, draft)
        : await client.update(secretKind, { ...found.object, data: draft.data }),
      `Secret ${metadata.namespace}/${metadata.name}`,
    );
  };

  /** Bypasses the controller's backoff, because the user may have just created the missing table. */
  const triggerReconcile = async (resource: ResourceName): Promise<void> => {
    const annotations = { [reconcileAnnotation]: String(clock.wall()) };
    await client.patch(fencedResourceKind, resource, { metadata: { annotations } });
  };

  /** Until the first status reports the probe's result, a grant would call a guarded resource Advisory. */
  const waitForFirstStatus = async (resource: ResourceName): Promise<void> => {
    const until = clock.mono() + readyTimeoutMs;
    for (;;) {
      const found = await client.get(fencedResourceKind, resource);
      if (found.outcome === "absent") return;
      const readiness = readReadiness(found.object);
      const isLate = clock.mono() > until;
      if (readiness === "True" || (isLate && readiness !== undefined)) return;
      if (isLate) throw notReady(`the controller is still setting up ${keyOf(resource)}`, 100);
      await clock.sleep(10);
    }
  };

  /** The first request for each undeclared resource that has not been seen ready. */
  const provisional = new Map<string, LockName>();

  /** The table's name may have become clear since the first request, or `--transactions` may have been added. */
  const chooseAgain = async ({ metadata, spec }: FencedResource): Promise<void> => {
    const first = provisional.get(keyOf(metadata));
    if (first === undefined) return;
    const chosen = await buildUndeclaredSpec(deps, first);
    if (chosen.boundary.postgresql.tables?.[0]?.name === spec.boundary.postgresql?.tables?.[0]?.name) return;
    await applyResource(first, { spec: chosen });
    // Until then, the status reports the failure of the earlier choice.
    await waitForFirstStatus(first);
  };

  const ensureResource = async (resource: LockName): Promise<void> => {
    const found = await client.get(fencedResourceKind, resource);
    const readiness = found.outcome === "found" ? readReadiness(found.object) : undefined;
    if (found.outcome === "absent") {
      await ensureNamespace(resource.namespace);
      await applyResource(resource, { spec: await buildUndeclaredSpec(deps, resource) });
      provisional.set(keyOf(resource), resource);
    } else if (readiness === "True") provisional.delete(keyOf(resource));
    else if (isUnguarded(found.object)) await chooseAgain(found.object);
    if (readiness === undefined) await waitForFirstStatus(resource);
    else if (readiness !== "True") await triggerReconcile(resource);
  };

  /** The first requests for many keys of a new resource arrive together. */
  const pending = new Map<string, Promise<void>>();

  const ensure = async (resource: LockName): Promise<void> => {
    if (!isName(resource)) return;
    const name = keyOf(resource);
    const ensuring = pending.get(name) ?? ensureResource(resource).finally(() => pending.delete(name));
    pending.set(name, ensuring);
    await ensuring;
  };

  return {
    ensure,
    ensureNamespace,

    async resume() {
      const { items } = await client.list(fencedResourceKind, {});
      for (const resource of items) {
        const { metadata, spec } = resource;
        const { secretRef, adminSecretRef } = spec.boundary.postgresql ?? {};
        // The choice depends only on whether there is a key.
        const first = { namespace: metadata.namespace, name: metadata.name, key: spec.keys && "any" };
        if (secretRef?.name === undeclaredSecret && isUnguarded(resource))
          provisional.set(keyOf(first), first);
        for (const ref of [secretRef, adminSecretRef])
          if (ref !== undefined) await ensureLogin(metadata.namespace, ref);
      }
    },

    async admit(resource) {
      if (!isName(resource)) return;
      await ensure(resource);
      const found = await client.get(fencedResourceKind, resource);
      if (found.outcome === "absent" || !isUnguarded(found.object)) return;
      const { code, detail, extras } = unguarded(resourceSpec(found.object));
      throw problemError(code, detail, extras);
    },

    async ensureTask({ namespace, name }) {
      if (!isName({ namespace, name })) return;
      const found = await client.get(fencedTaskKind, { namespace, name });
      if (found.outcome === "found") return;
      await ensureNamespace(namespace);
      await applyTask({ namespace, name }, { spec: { resource: name } });
    },

    async apply(manifest) {
      const { kind, metadata } = manifest;
      await ensureNamespace(metadata.namespace);
      if (kind === "Secret") return applySecret(manifest);
      if (kind === "FencedResource") provisional.delete(keyOf(metadata));
      try {
        await (kind === "FencedTask" ? applyTask : applyResource)(metadata, manifest);
        const { annotations } = metadata;
        if (kind === "FencedResource" && annotations !== undefined)
          check(
            await client.patch(fencedResourceKind, metadata, { metadata: { annotations } }),
            "annotations",
          );
      } catch (error) {
        const why = error instanceof z.ZodError ? fieldError(error) : messageOf(error);
        throw new Error(`${kind} ${keyOf(metadata)}: ${why}`, { cause: error });
      }
    },
  };
};
