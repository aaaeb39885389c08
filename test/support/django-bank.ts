/** Operates the Django application in test/applications/bank, under `fenceline dev` or in pods. */
import path from "node:path";
import { Client } from "pg";
import { expect } from "vitest";
import { type Program, start, type Variables } from "../../examples/demo/programs.ts";
import { pythonClient } from "../../examples/demo/python.ts";
import { applicationFile, python, pythonEnvironment } from "../applications/installed.ts";

export const slowly = { timeout: 90_000, interval: 200 };

const login = { username: "admin", password: "secret" };

export const bankVariables = {
  DJANGO_SETTINGS_MODULE: "bank.settings",
  DJANGO_SUPERUSER_USERNAME: login.username,
  DJANGO_SUPERUSER_PASSWORD: login.password,
  DJANGO_SUPERUSER_EMAIL: "admin@example.com",
};

/** The directories from which the application imports. */
export const bankLibraries = [pythonEnvironment.PYTHONPATH, path.join(pythonClient, "src")];

/** Runs a management command on this machine. */
export const manage = (env: Variables, ...args: string[]): Program =>
  start(".", [python, "-m", "django", ...args], {
    ...pythonEnvironment,
    ...bankVariables,
    ...env,
    PYTHONPATH: [applicationFile("."), ...bankLibraries].join(path.delimiter),
  });

export const connectBank = async (url: string) => {
  const client = new Client(url);
  await client.connect();
  const list = async (text: string) => (await client.query({ text, rowMode: "array" })).rows.flat();
  return {
    /** Each statement as `account/statement/entry`. */
    listStatements: () =>
      list(`select concat(a.name, '/', s.name, '/', e.name) collate "C" from bank_statement s
        left join bank_account a on a.id = s.account_id left join bank_entry e on e.statement_id = s.id order by 1`),
    listAccounts: () => list("select name || ' ' || currency from bank_account order by id"),
    findId: async (model: string, name: string) =>
      String(await list(`select id from bank_${model} where name = '${name}'`)),
    /** Jobs with `--pause` wait until `resumeJobs`. */
    pauseJobs: () => list("select pg_advisory_lock(1)"),
    resumeJobs: () => list("select pg_advisory_unlock(1)"),
    countPausedJobs: async () =>
      (await list("select pid from pg_locks where locktype = 'advisory' and classid = 0 and not granted"))
        .length,
    [Symbol.asyncDispose]: () => client.end(),
  };
};

/** Submits forms as a browser does. The admin redirects only after it has accepted a form. */
const openBrowser = (origin: string) => {
  const cookies = new Map<string, string>();
  const send = async (page: string, init: RequestInit = {}) => {
    const headers = { cookie: [...cookies.values()].join("; "), connection: "close" };
    const response = await fetch(`${origin}/admin/${page}/`, { ...init, headers, redirect: "manual" });
    for (const [cookie = ""] of response.headers.getSetCookie().map((header) => header.split(";")))
      cookies.set(cookie.replace(/=.*/, ""), cookie);
    return { status: response.status, text: await response.text() };
  };
  return async (page: string, fields: Record<string, string>) => {
    const form = await send(page);
    expect({ page, ...form }).toEqual({ page, status: 200, text: expect.any(String) });
    const [, csrfmiddlewaretoken = ""] = /"csrfmiddlewaretoken" value="(\w+)"/.exec(form.text) ?? [];
    const body = new URLSearchParams({ ...fields, csrfmiddlewaretoken });
    const response = await send(page, { method: "POST", body });
    expect({ page, ...response }).toEqual({ page, status: 302, text: "" });
  };
};

/** Adds, changes and deletes rows through the admin pages, and leaves account 1 with the statement `january`. */
export const useAdminPages = async (origin: string, bank: Awaited<ReturnType<typeof connectBank>>) => {
  const submit = openBrowser(origin);
  await submit("login", login);
  await submit("bank/account/add", { name: "carol", currency: "USD" });
  const carol = await bank.findId("account", "carol");
  await submit("bank/statement/add", { name: "draft", account: "" });
  const draft = await bank.findId("statement", "draft");
  await submit("bank/entry/add", { name: "fee", statement: draft });
  expect(await bank.listStatements()).toEqual(["/draft/fee"]);

  await submit(`bank/statement/${draft}/change`, { name: "final", account: carol });
  expect(await bank.listStatements()).toEqual(["carol/final/fee"]);
  await submit(`bank/account/${carol}/delete`, { post: "yes" });
  expect([await bank.listAccounts(), await bank.listStatements()]).toEqual([["alice EUR", "bob EUR"], []]);

  await submit("bank/statement/add", { name: "january", account: "1" });
  await submit("bank/entry/add", { name: "fee", statement: await bank.findId("statement", "january") });
};
