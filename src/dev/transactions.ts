/** Chooses the roles for fenced transactions in the default database of `fenceline dev`. */
import { z } from "zod";
import type { BoundarySpec } from "../api/crds/boundary-spec.ts";
import { missingRoles } from "../postgres/statements/policy.ts";
import type { Clock } from "../runtime/clock.ts";
import { type DevDatabase, withLogin } from "./database.ts";

type PostgresqlSpec = NonNullable<BoundarySpec["postgresql"]>;

/** Queries the server, because a pooler can map the URL's user to another role. @throws DatabaseError */
export const readWorkerRole = ({ worker }: DevDatabase, clock: Clock): Promise<string> =>
  withLogin(worker, clock, async (database, { user }) => {
    const [found] = await database.run({
      text: "select session_user as role",
      row: z.object({ role: z.string() }),
    });
    return found?.role ?? user;
  });

/**
 * Adapts a manifest with `transactionRoles` to the server of `--postgres`, which has neither the setup nor the roles of
 * the application's own database. The workers' role replaces each missing role.
 * @throws DatabaseError
 */
export const adaptToEmbedded = async (
  spec: PostgresqlSpec,
  database: DevDatabase,
  clock: Clock,
): Promise<PostgresqlSpec> => {
  const { transactionRoles, roles } = spec;
  if (transactionRoles === undefined) return spec;
  const worker = await readWorkerRole(database, clock);
  const missing = await withLogin(database.login, clock, (one) =>
    one.run(missingRoles([...transactionRoles, ...(roles ?? [])])),
  );
  const replaceMissing = (names: readonly string[]): string[] => [
    ...new Set(names.map((name) => (missing.some(({ role }) => role === name) ? worker : name))),
  ];
  return {
    ...spec,
    manage: true,
    transactionRoles: replaceMissing([worker, ...transactionRoles]),
    ...(roles !== undefined && { roles: replaceMissing(roles) }),
  };
};
