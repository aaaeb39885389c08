/** `auth-provider` of a kubeconfig's user, the way before credential plugins: left to the library, loaded for it alone. */
import type { User } from "@kubernetes/client-node";
import { KubeError } from "../errors.ts";
import type { Plugin } from "./plugin.ts";
import { messageOf } from "../../core/message.ts";

export const makeAuthProvider = (authProvider: User["authProvider"], field: string): Plugin => {
  const load = async () => {
    const { KubeConfig } = await import("@kubernetes/client-node");
    const config = new KubeConfig();
    config.loadFromOptions({
      clusters: [{ name: "cluster", server: "https://localhost", skipTLSVerify: false }],
      users: [{ name: "user", authProvider }],
      contexts: [{ name: "context", cluster: "cluster", user: "user" }],
      currentContext: "context",
    });
    return config;
  };
  let loaded: ReturnType<typeof load> | undefined;
  return {
    async credential() {
      try {
        const options: { headers?: Record<string, unknown> } = {};
        await (await (loaded ??= load())).applyToHTTPSOptions(options);
        const [, token] = /^Bearer (.+)$/.exec(String(options.headers?.["Authorization"])) ?? [];
        if (token === undefined) throw new Error("it gave no token");
        return { token, cert: undefined, key: undefined };
      } catch (error) {
        const said = messageOf(error);
        throw new KubeError("unauthorized", `${field} gave no credentials: ${said}`, { cause: error });
      }
    },
    forget() {
      loaded = undefined;
    },
  };
};
