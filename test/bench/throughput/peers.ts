/** The baselines of lock throughput. Each returns one operation per client. */
import type { Pool } from "undici";
import { z } from "zod";
import type { Transport } from "../../../src/kube/types.ts";

export type Operation = () => Promise<unknown>;

/** A PUT of an unlabeled Lease that no process watches. */
export const bareLeasePut = async (
  transport: Transport,
  namespace: string,
  name: string,
): Promise<Operation> => {
  const collection = `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases`;
  const send = async (method: "POST" | "PUT", path: string, body: object) => {
    const response = await transport.request({
      method,
      path,
      body: JSON.stringify(body),
      verb: "write",
      resource: "leases",
    });
    if (response.status > 201) throw new Error(response.body);
    return JSON.parse(response.body) as object;
  };
  let lease = await send("POST", collection, { metadata: { name } });
  let tick = 0;
  return async () => {
    tick += 1;
    const renewTime = `2026-01-01T00:00:00.${String(tick % 1_000_000).padStart(6, "0")}Z`;
    lease = await send("PUT", `${collection}/${name}`, { ...lease, spec: { renewTime } });
  };
};

/** Locks and unlocks etcd's own mutex through its JSON gateway, without TLS or authentication. */
export const etcdMutex = async (etcd: Pool, name: string): Promise<Operation> => {
  const post = async (path: string, body: object) => {
    const response = await etcd.request({ method: "POST", path: `/v3/${path}`, body: JSON.stringify(body) });
    if (response.statusCode !== 200) throw new Error(await response.body.text());
    return response.body.json();
  };
  const lease = z.object({ ID: z.string() }).parse(await post("lease/grant", { TTL: 3600 })).ID;
  const locked = z.object({ key: z.string() });
  return async () => post("lock/unlock", locked.parse(await post("lock/lock", { name: btoa(name), lease })));
};
