/** The script of `fenceline init` gives no worker a bypass, and keeps an operator's decisions. */
import { afterAll, expect, test } from "vitest";
import { makeLab } from "../harness/postgres-servers/lab.ts";
import { programsOf } from "../harness/postgres-servers/majors.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { initDatabase } from "../support/postgres/init.ts";

const cleanup = new AsyncDisposableStack();
afterAll(() => cleanup.disposeAsync());
const lab = cleanup.use(await makeLab(programsOf(18)));
const server = cleanup.use(await startServer(lab));

const create = (setup = "") =>
  initDatabase(
    server,
    lab.folder,
    `set role @owner; create table orders (id int); create table items (id int);
    grant select, insert, delete on orders, items to @web; reset role; ${setup}`,
  );

const second = { table: "items", job: "@second" };

test("does not exempt a worker that init did not create, and verification reports a manual grant", async () => {
  const db = await create("create role @job login");
  const first = await db.init("--copy-privileges @web");
  expect(first.output).toContain("also exempts its members");
  await first.apply();
  const migrating = await db.init("--migration-role @web", "postgres", second);
  await expect(migrating.apply()).rejects.toThrow(/job would write without a token, as a member of \w+web/);
  expect(await db.query("@job", "delete from orders")).toBe("FNC02");

  await db.run("grant fenceline_migrator to @web");
  const verified = await db.fenceline("guard verify");
  expect(verified.output).toContain("worker @job can act as fenceline_migrator");
  expect(verified.code).not.toBe(0);
  await expect(first.apply()).rejects.toThrow("can bypass the guard as a member of");
  await db.run("revoke @web from @job");
  await first.apply();
  expect(await db.query("@job", "delete from orders")).toBe("FNC02");
});

test.for(["select on fenceline.mark", "execute on function fenceline.advance"])(
  "copies the privileges of a source that has %s",
  async (privilege) => {
    const db = await create();
    await (await db.init()).apply();
    await db.run(`grant ${privilege} to @web`);
    const files = await db.init("--copy-privileges @web", "postgres", second);
    expect(await files.apply()).toContain("because @web has privileges on the guard's internal objects");
    expect(await db.fenceline("guard verify")).toMatchObject({ code: 0 });
  },
);

test("a copied membership allows SET ROLE only if the source's does", async () => {
  const db = await create(`create role @readers; create role @writers; grant trigger on orders to @web;
    grant @readers to @web with set false; grant @writers to @web`);
  await (await db.init("--copy-privileges @web")).apply();
  expect(await db.query("@job", "select pg_has_role('@readers', 'USAGE')")).toBe("true");
  expect(await db.query("@job", "set role @readers")).toBe("42501");
  expect(await db.query("@job", "set role @writers")).toBe("");
});

test("joining a guard keeps connection tokens disabled, and warns", async () => {
  const db = await create();
  const [first, sibling] = [await db.init(), await db.init("", "postgres", { job: "@second" })];
  await first.apply();
  await db.run("select fenceline.configure_policy('shop/orders', connection_tokens => false)");
  expect(await sibling.apply()).toContain('connectionTokens false, roles ["@job","@second"]');
  expect(await db.query("postgres", "select connection_tokens from fenceline.policy")).toBe("false");
});

test("the statements that drop a role keep a table that it created after they were printed", async () => {
  const db = await create();
  await (await db.init()).apply();
  const { output } = await db.fenceline("guard remove --table orders");
  await db.run("create table late (id int); alter table late owner to @job");
  await db.run(output.slice(output.indexOf("-- These roles")));
  expect(await db.query("postgres", "select to_regrole('@job') is null, count(*) from late")).toBe("true,0");
});

const shared = "--resource shop/items --table items --worker-role @job --issuer-role @job_issuer";

test.for([
  ["the named tables", "", ""],
  ["a membership", "--copy-privileges @web", ""],
  ["copies that replace a membership", "--copy-privileges @web", "alter table items owner to @web"],
] as const)("a second resource reuses both roles and their Secrets, with %s", async ([, flags, setup]) => {
  const db = await create(setup);
  await (await db.init(flags)).apply();
  const withoutCopy = await db.fenceline(`init ${shared}`);
  expect(withoutCopy.output.includes("add --copy-privileges with that role")).toBe(setup !== "");
  const files = await db.generate(`${shared} ${flags}`);
  expect(files.list("Secret")).toEqual([]);
  expect(files.list("Role")[0].rules[0].resourceNames).toEqual(["fenceline-orders-issuer"]);
  expect(files.list("FencedResource")[0].spec.boundary.postgresql).toMatchObject({
    secretRef: { name: "fenceline-orders-issuer" },
    roles: ["@job"],
  });
  expect(files.output).toContain("DATABASE_URL, valueFrom: { secretKeyRef: { name: fenceline-orders-worker");
  expect(files.output).not.toMatch(/exempt from|credentials\.yaml/);

  await files.apply();
  await db.query("@job_issuer", "select fenceline.advance('shop/items', 42, 'pod:a/42', 'cluster')");
  const write = (token: number) =>
    db.query("@job", `select fenceline.enter('shop/items', ${token}); delete from items`);
  expect([await write(41), await write(42)]).toEqual(["FNC01", ""]);
  for (const table of ["orders", "items"])
    expect(await db.query("@job", `delete from ${table}`)).toBe("FNC02");
  expect(await db.fenceline("guard verify")).toMatchObject({ code: 0 });
});

test("a second init names the roles to reuse, and a removal keeps them until their last resource", async () => {
  const db = await create();
  await (await db.init()).apply();
  const { output } = await db.init("", "postgres", second);
  expect(output).toMatch(/exempt from shop\/items.*: @job\. .* --worker-role @job\./);
  expect(output).toContain("To reuse it and its Secret, add --issuer-role @job_issuer.");
  // A Secret cannot be used from another namespace.
  const elsewhere = await db.generate(shared.replace("shop/", "stock/"));
  expect(elsewhere.output).toContain("in the key url of the Secret stock/fenceline-items-issuer");
  expect(elsewhere.output).not.toContain("fenceline-orders");

  await (await db.generate(shared)).apply();
  const first = await db.fenceline("guard remove --table orders");
  expect(first.output).toContain("Keep the role @job_issuer and its Secret, which shop/items may use");
  expect(first.output).not.toContain("drop role");
  const last = await db.fenceline("guard remove --table items");
  expect(last.output.match(/drop role \S+/g)).toEqual(['drop role "@job";', 'drop role "@job_issuer";']);
});
