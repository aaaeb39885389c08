/** Per-request faults for the in-memory API server. */
import { TransportError } from "../../../src/kube/errors.ts";
import type { Fault } from "../../../src/dev/memapi/memapi.ts";
import type { Clock } from "../../../src/runtime/clock.ts";
import { failed, type Reason, type StatusExtras } from "../../../src/dev/memapi/status.ts";

/** The connection is refused, so the client knows that the request was not applied. */
export const notConnected: Fault = async () => {
  throw new TransportError(false, "unreachable", "connection refused");
};

/** The request is not applied, but the client sees an unknown outcome. */
export const requestLost: Fault = async () => {
  throw new TransportError(true, "unreachable", "connection reset");
};

/** The request is applied, but its response is lost. */
export const responseLost: Fault = async (serve) => {
  await serve();
  throw new TransportError(true, "unreachable", "connection reset");
};

/** Returns an error Status without applying the request. */
export const respondWithStatus =
  (reason: Reason, extras: StatusExtras = {}): Fault =>
  async () =>
    failed(reason, `${reason}, as the test wants it`, extras);

/** Runs `remove` before an update, which then returns 409 as on Kubernetes 1.33, where 1.35 returns 404. */
export const deletedWithConflict =
  (remove: () => Promise<unknown>): Fault =>
  async (serve) => {
    await remove();
    const response = await serve();
    return response.status === 404
      ? failed("Conflict", "Precondition failed: UID in precondition")
      : response;
  };

/** `there` delays the request; `back` delays the response. */
export const delayed =
  (clock: Clock, ms: number, way: "there" | "back" = "there"): Fault =>
  async (serve) => {
    if (way === "there") await clock.sleep(ms);
    const response = await serve();
    if (way === "back") await clock.sleep(ms);
    return response;
  };

/** Holds requests until the test releases them. */
export interface Barrier {
  /** Number of requests currently held. */
  waiting(): number;
  /** Releases held requests in arrival order and stops holding new ones. */
  open(): void;
  fault: Fault;
}

/** Holds requests before they are applied (`there`), or their responses (`back`). */
export const makeBarrier = (way: "there" | "back" = "there"): Barrier => {
  const gate = Promise.withResolvers<void>();
  let waiting = 0;
  const pass = async () => {
    waiting += 1;
    await gate.promise;
    waiting -= 1;
  };
  return {
    waiting: () => waiting,
    open: () => gate.resolve(),
    async fault(serve) {
      if (way === "there") await pass();
      const response = await serve();
      if (way === "back") await pass();
      return response;
    },
  };
};
