import { systemClock, systemRandom } from "../../src/runtime/clock.ts";
import { makeMemApi } from "../../src/dev/memapi/memapi.ts";
import { kubeApiContract } from "./kube-api.ts";
import { send } from "./kube-requests.ts";
import { kubeForgetContract, kubeWatchContract } from "./kube-watch.ts";

const api = makeMemApi({ clock: systemClock, random: systemRandom });
const admin = api.transport({ name: "admin" });
let namespaces = 0;

const harness = async () => ({
  admin,
  us: api.transport({ name: "us" }),
  async namespace() {
    const name = `contract-${++namespaces}`;
    await send(admin, "POST", "/api/v1/namespaces", {
      apiVersion: "v1",
      kind: "Namespace",
      metadata: { name },
    });
    return name;
  },
});

kubeApiContract("in memory", harness);
kubeWatchContract("in memory", harness);
kubeForgetContract("in memory", async () => ({
  ...(await harness()),
  forget: async () => api.compact(),
}));
