/**
 * Credential plugins (`exec` of a kubeconfig's user), asked as kubectl asks them: with KUBERNETES_EXEC_INFO, the terminal
 * where there is one, and their words to the person on stderr as they come. What they gave is kept until it expires.
 */
import { spawn } from "node:child_process";
import { isatty } from "node:tty";
import { parse as parseYaml } from "yaml";
import { type ExecPlugin, execCredentialSchema } from "../../api/kubeconfig.ts";
import type { WallTime } from "../../core/time.ts";
import type { Clock } from "../../runtime/clock.ts";
import { parseTime } from "../../runtime/microtime.ts";
import { KubeError } from "../errors.ts";

export interface PluginCredential {
  token: string | undefined;
  /** PEM. */
  cert: string | undefined;
  key: string | undefined;
}

export interface Plugin {
  /** Asks once for all who ask at a time. Throws a KubeError `unauthorized`. */
  credential(): Promise<PluginCredential>;
  /** The server did not take it. */
  forget(): void;
}

export interface PluginOptions {
  exec: ExecPlugin;
  /** `spec.cluster` of the ExecCredential that it is shown, if it wants to know. */
  cluster: () => object;
  /** As a message names the plugin. */
  field: string;
  env: Readonly<Record<string, string | undefined>>;
  clock: Clock;
}

/** A person may have to log in first; whoever needs longer than this does not answer at all. */
const longestMs = 600_000;

export const makePlugin = ({ exec, cluster, field, env, clock }: PluginOptions): Plugin => {
  const { apiVersion, command, args, interactiveMode = "IfAvailable", installHint } = exec;
  const refuse = (why: string, cause?: unknown) =>
    new KubeError("unauthorized", `${field} gave no credentials: ${why}`, { cause });

  /** What it prints. */
  const run = (): Promise<string> => {
    const interactive = interactiveMode !== "Never" && isatty(0);
    if (interactiveMode === "Always" && !interactive)
      throw refuse("it needs a terminal (interactiveMode: Always), and standard input is none");
    const info = {
      kind: "ExecCredential",
      apiVersion,
      spec: { ...(exec.provideClusterInfo && { cluster: cluster() }), interactive },
    };
    const child = spawn(command, args, {
      env: {
        ...env,
        ...Object.fromEntries(exec.env.map(({ name, value }) => [name, value])),
        KUBERNETES_EXEC_INFO: JSON.stringify(info),
      },
      stdio: [interactive ? "inherit" : "ignore", "pipe", "inherit"],
      timeout: longestMs,
    });
    return new Promise((resolve, reject) => {
      let printed = "";
      child.stdout?.setEncoding("utf8").on("data", (text: string) => (printed += text));
      child.on("error", (error) => {
        const missing = "code" in error && error.code === "ENOENT";
        const hint = installHint === undefined ? "install it, or correct its name" : installHint;
        reject(refuse(missing ? `there is no program ${command}: ${hint}` : error.message, error));
      });
      child.on("close", (code, signal) => {
        if (code === 0) resolve(printed);
        else
          reject(
            refuse(`${command} ended with ${signal ?? `exit code ${code}`}: see what it said on stderr`),
          );
      });
    });
  };

  const read = (printed: string): PluginCredential & { expires: WallTime | undefined } => {
    let value: unknown;
    try {
      value = parseYaml(printed);
    } catch (error) {
      throw refuse(`${command} printed no ExecCredential`, error);
    }
    const parsed = execCredentialSchema.safeParse(value);
    if (!parsed.success) {
      const where = parsed.error.issues[0]?.path.join(".") || "the whole";
      throw refuse(`${command} printed no ExecCredential: ${where} is missing or cannot be used`);
    }
    const { status } = parsed.data;
    if (parsed.data.apiVersion !== apiVersion)
      throw refuse(`${command} answers in ${parsed.data.apiVersion}, and apiVersion is ${apiVersion}`);
    const { token, clientCertificateData: cert, clientKeyData: key, expirationTimestamp: until } = status;
    if (token === undefined && cert === undefined && key === undefined)
      throw refuse(`${command} printed neither a token nor a certificate`);
    if ((cert === undefined) !== (key === undefined))
      throw refuse(`${command} printed a certificate or a key, not both`);
    const expires = until ? parseTime(until) : undefined;
    return { token, cert, key, expires };
  };

  let asked: Promise<ReturnType<typeof read>> | undefined;
  const ask = () => {
    const answer = Promise.resolve().then(run).then(read);
    asked = answer;
    answer.catch(() => {
      if (asked === answer) asked = undefined;
    });
    return answer;
  };
  return {
    async credential() {
      const before = asked;
      const known = await (before ?? ask());
      if (known.expires === undefined || clock.wall() <= known.expires || before === undefined) return known;
      // Who came first asks again for all.
      return asked === before ? ask() : (asked ?? ask());
    },
    forget() {
      asked = undefined;
    },
  };
};
