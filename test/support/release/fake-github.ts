/** Runs the steps of the release workflow as GitHub would, with fakes for its releases, attestations and Sigstore. */
import {
  appendFileSync,
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { parse } from "yaml";
import { z } from "zod";
import { sha256 } from "../../../deploy/release/checksums.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { exec } from "../../harness/local-cluster/exec.ts";
import { root } from "../../harness/runner/levels.ts";

const repository = "example/fenceline";
const workflow = ".github/workflows/release.yml";

const values = z.record(z.string(), z.coerce.string()).default({});
const stepSchema = z.object({
  name: z.string().default(""),
  id: z.string().optional(),
  if: z.string().optional(),
  uses: z.string().optional(),
  run: z.string().optional(),
  env: values,
  with: values,
});

/** The steps after those that install the tools and log in. */
const readSteps = () => {
  const { jobs } = parse(readFileSync(path.join(root, workflow), "utf8"));
  const steps = z.array(stepSchema).parse(jobs.release.steps);
  return steps.slice(steps.findIndex(({ name }) => name === "Log in") + 1);
};

/** A checkout with the environment of `releaseEnvironment`. */
export interface Runner {
  checkout: string;
  revision: string;
  env: NodeJS.ProcessEnv;
}

export class FakeGitHub {
  readonly #state: string;
  readonly #registry: string;
  readonly #runner: Runner;

  constructor(state: string, registry: string, runner: Runner) {
    this.#state = state;
    this.#registry = registry;
    this.#runner = runner;
    mkdirSync(this.file("bin"), { recursive: true });
    for (const program of ["gh", "cosign", "sudo", "buildah", "skopeo", "helm"])
      symlinkSync(path.join(import.meta.dirname, "runner-program.sh"), this.file(`bin/${program}`));
    // The result of the step that logs in.
    mkdirSync(this.file(".docker"));
    writeFileSync(this.file(".docker/config.json"), "{}");
    for (const name of ["attestations", "signatures", "operations"]) writeFileSync(this.file(name), "");
  }

  /** A path in the state of runner-program.sh. */
  file(name: string): string {
    return path.join(this.#state, name);
  }

  /** `operations` covers only the last run. */
  list(name: "attestations" | "signatures" | "operations"): string[] {
    return readFileSync(this.file(name), "utf8").split("\n").filter(Boolean);
  }

  get isPublished(): boolean {
    const file = this.file("release/is-draft");
    return existsSync(file) && readFileSync(file, "utf8").trim() === "false";
  }

  isAttested(digest: string): boolean {
    return this.list("attestations").some((line) => line.startsWith(`${digest} `));
  }

  /** Runs a step's script, which ends with the arguments of `workflow.ts`. Returns its outputs. */
  async runScript(script: string, variables: NodeJS.ProcessEnv = {}): Promise<string[]> {
    const { checkout, env } = this.#runner;
    const output = this.file("output");
    writeFileSync(output, "");
    await exec("bash", ["-e", "-c", `${script.trimEnd()} --plain-http`], {
      cwd: checkout,
      env: {
        ...env,
        PATH: `${this.file("bin")}:${env["PATH"]}`,
        HOME: this.#state,
        FAKE_STATE: this.#state,
        GH_TOKEN: undefined,
        GITHUB_OUTPUT: output,
        GITHUB_REF_NAME: `v${releaseVersion}`,
        GITHUB_REPOSITORY: repository,
        REGISTRY: this.#registry,
        ...variables,
      },
    });
    return readFileSync(output, "utf8").split("\n").filter(Boolean);
  }

  /**
   * Runs the workflow on a runner that has no files of an earlier run.
   * @param interruptAfter The start of a command line, or of the name of a step that attests.
   */
  async run(interruptAfter?: string): Promise<void> {
    const { checkout, env } = this.#runner;
    rmSync(path.join(checkout, "release"), { recursive: true, force: true });
    writeFileSync(this.file("operations"), "");
    const context = new Map([
      ["github.token", "fake"],
      ["vars.REGISTRY", this.#registry],
      ["steps.tools.outputs.environment-path", path.join(env["CONTAINERS_HELPER_BINARY_DIR"] ?? "", "../..")],
    ]);
    const expand = (given: Record<string, string>) =>
      Object.fromEntries(
        Object.entries(given).map(([name, text]) => [
          name,
          text.replaceAll(/\$\{\{ (.+?) \}\}/g, (_, key: string) => context.get(key) ?? ""),
        ]),
      );
    for (const step of readSteps()) {
      const [key = "", expected] = step.if?.split(" == ") ?? [];
      if (step.if !== undefined && `'${context.get(key)}'` !== expected) continue;
      if (step.run !== undefined) {
        const outputs = await this.runScript(step.run, {
          ...expand(step.env),
          INTERRUPT_AFTER: interruptAfter,
        });
        for (const [name, value = ""] of outputs.map((line) => line.split("=")))
          context.set(`steps.${step.id}.outputs.${name}`, value);
      } else if (step.uses?.startsWith("actions/attest@")) {
        this.#attest(expand(step.with));
        appendFileSync(this.file("operations"), `${step.name}\n`);
        if (interruptAfter !== undefined && step.name.startsWith(interruptAfter))
          throw new Error("interrupted");
      } else throw new Error(`cannot run the step ${step.name}`);
    }
  }

  #attest({ "subject-digest": digest, "subject-path": pattern = "" }: Record<string, string>): void {
    const digests = digest
      ? [digest]
      : globSync(pattern).map((file) => `sha256:${sha256(readFileSync(file))}`);
    const identity = `--repo=${repository} --signer-workflow=${repository}/${workflow} --source-digest=${this.#runner.revision}`;
    appendFileSync(this.file("attestations"), digests.map((each) => `${each} ${identity}\n`).join(""));
  }
}
