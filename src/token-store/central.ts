/** The installation's own database. Its URL is read again now and then, so that a new password needs no restart. */
import { readFile } from "node:fs/promises";
import type { ControllerConfig } from "../api/config.ts";
import { elapsed, type MonoTime } from "../core/time.ts";
import { readCredential } from "../kube/database-login.ts";
import type { KubeClient } from "../kube/types.ts";
import { type Database, openDatabase } from "../postgres/database.ts";
import { DatabaseError } from "../postgres/errors.ts";
import { parseDatabaseUrl } from "../postgres/url.ts";
import type { Clock } from "../runtime/clock.ts";
import { messageOf } from "../core/message.ts";

/** What leads to the database, or why it cannot be read, in one line. */
export type CentralLogin = { ok: true; url: string; ca: string | undefined } | { ok: false; message: string };

/** Reads it anew with each call, from a Secret or from files. */
export const centralLogin =
  (
    { database, namespace }: Pick<ControllerConfig, "database" | "namespace">,
    client: KubeClient,
  ): (() => Promise<CentralLogin>) =>
  async () => {
    try {
      if (database === undefined) return { ok: false, message: "this installation names no database" };
      if ("secret" in database) {
        const found = await readCredential(client, namespace, namespace, database.secret);
        return found.kind === "read" ? { ok: true, ...found.login } : { ok: false, message: found.message };
      }
      const { urlFile, caFile } = database;
      const url = await readFile(urlFile, "utf8");
      const ca = caFile === undefined ? undefined : await readFile(caFile, "utf8");
      return { ok: true, url, ca };
    } catch (error) {
      const why = messageOf(error).split("\n")[0];
      return { ok: false, message: `cannot read where the database is: ${why}` };
    }
  };

export interface Central extends Pick<Database, "run" | "query"> {
  /** For people: `host:port/database`. Throws {@link DatabaseError} where it cannot be known. */
  where(): Promise<string>;
  end(): Promise<void>;
}

const readEveryMs = 60_000;

interface Opened {
  ok: true;
  database: Database;
  url: string;
  ca: string | undefined;
}

const opened = (
  { url, ca }: Extract<CentralLogin, { ok: true }>,
  clock: Clock,
  connections: number | undefined,
): Opened | { ok: false; message: string } => {
  const parsed = parseDatabaseUrl(url, ca);
  return parsed.ok
    ? { ok: true, database: openDatabase(parsed.address, clock, connections), url, ca }
    : parsed;
};

/** `connections`: see {@link openDatabase}. */
export const makeCentral = (
  read: () => Promise<CentralLogin>,
  clock: Clock,
  connections?: number,
): Central => {
  let open: Opened | undefined;
  let readAt: MonoTime | undefined;

  const reach = async (): Promise<Database> => {
    const now = clock.mono();
    if (open !== undefined && readAt !== undefined && elapsed(readAt, now) < readEveryMs)
      return open.database;
    const login = await read();
    readAt = now;
    if (login.ok && open?.url === login.url && open.ca === login.ca) return open.database;
    const made = login.ok ? opened(login, clock, connections) : login;
    if (made.ok) {
      void open?.database.end();
      open = made;
    }
    // What can be read no more may still be good.
    if (open === undefined) throw new DatabaseError("unreachable", made.ok ? "" : made.message);
    return open.database;
  };

  return {
    run: async (statement, options) => (await reach()).run(statement, options),
    where: async () => (await reach()).where,
    query: async (text, values) => (await reach()).query(text, values),
    async end() {
      await open?.database.end();
    },
  };
};
