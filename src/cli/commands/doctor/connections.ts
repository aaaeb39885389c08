/** Compares the connections that the controller can open to a server with the server's limit. */
import { maxIdleConnections } from "../../../boundary/postgres/idle-queue.ts";
import { type Database, maxConnections } from "../../../postgres/database.ts";
import { connectionLimits } from "../../../postgres/statements/server.ts";
import { type CheckFinding, warning } from "./finding.ts";

/**
 * Counts database roles instead of reading Secrets, which needs no further permission.
 *
 * @throws DatabaseError
 */
export const checkConnections = async (
  database: Pick<Database, "run">,
  { replicas, resources }: { replicas: number; resources: number },
  describe: (line: string) => void,
): Promise<CheckFinding[]> => {
  const [limits] = await database.run(connectionLimits);
  if (limits === undefined) return [];
  // Without such a role, the controller connects as a superuser.
  const roles = Math.max(1, limits.issuers);
  const idle = maxIdleConnections(resources);
  const total = roles * replicas * maxConnections + idle;
  const available = limits.max - limits.reserved;
  const summary = `the controller can open ${total} connections (roles: ${roles}, replicas: ${replicas}, ${maxConnections} for each pair, and ${idle} for idle resources); max_connections is ${limits.max}, of which ${limits.reserved} are reserved`;
  if (total >= available)
    return [
      warning(
        summary,
        "put one controller role's URL in the Secrets of all resources and drop the other controller roles, or raise max_connections",
      ),
    ];
  describe(summary);
  return [];
};
