import { expect, it } from "vitest";
import { parseFencedResource } from "../../api/fenced-resource.ts";
import { leaseSchema } from "../../api/lease.ts";
import { leaseAnnotations, leaseName, resourceLabel } from "../../api/names.ts";
import { resourceView, timeOf } from "../output/show.ts";
import { explain } from "./why.ts";

const condition = (status: string, reason: string, message: string) => ({
  type: "Ready",
  status,
  reason,
  message,
  lastTransitionTime: "2026-12-01T00:00:00Z",
});
const ready = { conditions: [condition("True", "Ready", "tokens are granted")] };

const resource = (status: object = ready, spec: object = {}) =>
  parseFencedResource({
    metadata: { name: "orders", namespace: "shop", uid: "r", resourceVersion: "1" },
    spec: { lease: { durationSeconds: 15, lockDelaySeconds: 0 }, ...spec },
    status,
  });

/** Granted at 00:00:10 and last renewed at 00:00:55, by alice. */
const lease = (notes: Record<string, string> = {}, spec: object = {}) =>
  leaseSchema.parse({
    metadata: {
      name: leaseName("orders"),
      namespace: "shop",
      uid: "l",
      resourceVersion: "2",
      creationTimestamp: "2026-12-01T00:00:55Z",
      labels: { [resourceLabel]: "orders" },
      annotations: {
        [leaseAnnotations.token]: "42",
        [leaseAnnotations.ceiling]: "64",
        [leaseAnnotations.creditUid]: "l",
        [leaseAnnotations.holderLabel]: "alice",
        ...notes,
      },
    },
    spec: {
      holderIdentity: "user:abc/0f8fad5b-d9cb-469f-a165-70867728950e",
      leaseDurationSeconds: 15,
      renewTime: "2026-12-01T00:00:55.000000Z",
      acquireTime: "2026-12-01T00:00:10.000000Z",
      ...spec,
    },
  });
const free = { holderIdentity: "" };
const slow = { lease: { durationSeconds: 15, lockDelaySeconds: 30 } };
const fenced = { ...ready, guarantee: "Fenced" };

const held = "alice has shop/orders under token 42, since 2026-12-01T00:00:10Z (50s ago).";
const ranOut = (ago: string) =>
  `alice had shop/orders under token 42, since 2026-12-01T00:00:10Z (${ago} ago); its lease ran out`;

it.each<[string, ReturnType<typeof resource>, ReturnType<typeof lease> | undefined, string, string]>([
  [
    "held",
    resource({ ...ready, waiters: 2 }),
    lease(),
    "00:01:00",
    `${held} 2 wait for it. The next one is granted it when the holder gives it back; if the holder stops renewing, in 10s.`,
  ],
  [
    "held, while two replicas name who waits",
    resource({
      ...ready,
      waiters: 9,
      waitersByReplica: { a: { count: 1, names: ["bob"] }, b: { count: 8, names: ["carol", "dave"] } },
    }),
    lease(),
    "00:01:00",
    `${held} bob, carol, dave, and 6 more wait for it. The next one is granted it when the holder gives it back; if the holder stops renewing, in 10s.`,
  ],
  [
    "held, while one waits",
    resource({ ...ready, waiters: 1, waitersByReplica: { a: { count: 1, names: ["bob"] } } }),
    lease(),
    "00:01:00",
    `${held} bob waits for it. The next one is granted it when the holder gives it back; if the holder stops renewing, in 10s.`,
  ],
  [
    "held, with a delay after an unclean loss",
    resource({ ...ready, waiters: 1 }, slow),
    lease(),
    "00:01:00",
    `${held} One waits for it. The next one is granted it when the holder gives it back; if the holder stops renewing, in 40s.`,
  ],
  [
    "held, and nobody new may have it",
    resource({ conditions: [condition("False", "Suspended", "[FL010] set spec.suspend to false")] }),
    lease(),
    "00:01:00",
    `${held} Nobody new is granted it: set spec.suspend to false (Ready/Suspended, FL010).`,
  ],
  [
    "suspended a moment ago",
    resource(ready, { suspend: true }),
    lease({}, free),
    "00:01:00",
    "Nobody has shop/orders; the last token was 42. Nobody new is granted it: it is suspended: set spec.suspend to false.",
  ],
  [
    "run out",
    resource(),
    lease(),
    "00:01:20",
    `${ranOut("70s")} 10s ago, and nobody has taken it yet. Nobody waits for it. Whoever asks next is granted it at once.`,
  ],
  [
    "run out, with a delay",
    resource(ready, slow),
    lease(),
    "00:01:20",
    `${ranOut("70s")} 10s ago, and nobody has taken it yet. Nobody waits for it. The next one is granted it in 20s: work of the last holder may still run.`,
  ],
  [
    "run out, with a delay that a boundary makes needless",
    resource(fenced, slow),
    lease(),
    "00:01:20",
    `${ranOut("70s")} 10s ago, and nobody has taken it yet. Nobody waits for it. Whoever asks next is granted it at once.`,
  ],
  [
    "free",
    resource(),
    lease({}, free),
    "00:01:00",
    "Nobody has shop/orders; the last token was 42. Nobody waits for it. Whoever asks next is granted it at once.",
  ],
  [
    "never granted",
    resource(),
    undefined,
    "00:01:00",
    "Nobody has shop/orders, and nobody ever had. Nobody waits for it. Whoever asks next is granted it at once.",
  ],
  [
    "taken away",
    resource(),
    lease({ [leaseAnnotations.loss]: "unclean" }, free),
    "00:01:00",
    "Nobody has shop/orders; the last token was 42. Nobody waits for it. The next one is granted it in 10s: work of the last holder may still run.",
  ],
  [
    "deleted under its holder, and made anew",
    resource({ ...ready, tokens: { granted: "42" } }),
    lease({ [leaseAnnotations.creditUid]: "before" }, { holderIdentity: "", renewTime: undefined }),
    "00:01:00",
    "Nobody has shop/orders; the last token was 42. Nobody waits for it. The next one is granted it in 10s: work of the last holder may still run.",
  ],
  [
    "not seen by a controller",
    resource({}),
    undefined,
    "00:01:00",
    "Nobody has shop/orders, and nobody ever had. Nobody new is granted it: the controller has not looked at it yet; if that lasts, run fenceline doctor.",
  ],
])("%s", (_, declared, record, time, text) => {
  const now = timeOf(`2026-12-01T${time}.000000Z`);
  if (now === undefined) throw new Error("no time");
  expect(explain(resourceView(declared, record, now), now)).toBe(text);
});
