/** Runs `npm run demo` with the PostgreSQL that `npm ci` installs. */
import { execFile } from "node:child_process";
import { chmod, mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { bundledPrograms } from "../../harness/postgres-servers/majors.ts";
import { inheritedEnv } from "../../support/cli/process.ts";

const demo = path.join(import.meta.dirname, "../../../deploy/demo/demo.ts");

it("is Fenced, rejects stale writes, keeps the newest row, pays once, ends there and cleans up", {
  timeout: 180_000,
}, async () => {
  const directory = await mkdtemp(path.join(tmpdir(), "fenceline demo "));
  // PostgreSQL may run as another user and needs access to the directory.
  await chmod(directory, 0o755);
  // The demo prefers a server on the PATH to any other that the machine has.
  const PATH = [bundledPrograms(), inheritedEnv.PATH].join(path.delimiter);
  const { stdout } = await promisify(execFile)(process.execPath, [demo], {
    env: { ...inheritedEnv, PATH, HOME: "/nonexistent", TMPDIR: directory },
  });
  expect(stdout).toMatch(/alice │ granted token \d+ \(Fenced\)\n[^]*bob +│ granted token \d+ \(Fenced\)\n/);
  expect(stdout).toMatch(/GUARANTEE .*\n +orders +\d+ +Fenced +True /);
  expect(stdout).toMatch(/alice │ REJECTED removing the guard: must be owner of \w+ orders\n/);
  expect(stdout).not.toMatch(/Advisory|may get through/);
  const [, offered, accepted] =
    /REJECTED .* FNC01 .*"offered" : "(\d+)", "accepted" : "(\d+)"/.exec(stdout) ?? [];
  expect(Number(offered)).toBeGreaterThan(0);
  expect(Number(accepted)).toBeGreaterThan(Number(offered));
  expect(stdout.slice(stdout.indexOf("select * from orders"))).toMatch(
    new RegExp(`\\n +1 +bob +${accepted}\\n`),
  );
  expect(stdout).toMatch(new RegExp(`alice .*REJECTED .* payment with token ${offered} was not sent\\n`));
  expect(stdout).toMatch(/payments that reached the provider: 1\n$/);
  const late = `continued under token ${accepted}: token ${offered} is stale`;
  expect(stdout).toMatch(new RegExp(`alice .*checkpoint rejected: shop/orders ${late}`));
  expect(stdout).toMatch(/alice .*the task did not accept this outcome\n/);
  expect(await readdir(directory)).toEqual([]);
  await rm(directory, { recursive: true });
});

it.each([
  [["--kind"], "--kind needs these programs on the PATH: docker, kind, kubectl, helm"],
  [["--kind", "--cluster"], "use either --kind or --cluster"],
  [["--keep"], "--keep requires --kind"],
])("%j fails before creating anything: %s", async (flags, message) => {
  await expect(
    promisify(execFile)(process.execPath, [demo, ...flags], { env: { PATH: "/nonexistent" } }),
  ).rejects.toMatchObject({ code: 1, stdout: "", stderr: `demo: ${message}\n` });
});
