/** Describes the login roles of `fenceline init` that a removal leaves behind, as an SQL script. Pure. */
import { dropRole, type InitRole } from "../../../postgres/statements/init-roles.ts";

const wasCreatedFor = ({ role, resource }: InitRole, wanted: string): boolean =>
  resource === null
    ? ["worker", "issuer"].some((suffix) => role === `${wanted.replaceAll(/\W/g, "_")}_${suffix}`)
    : resource === wanted;

/** The database does not record a resource's controller login, so a resource without its own may use any other. */
const mayUse = (resource: string, role: InitRole, roles: readonly InitRole[]): boolean =>
  wasCreatedFor(role, resource) ||
  (role.isIssuer
    ? !roles.some((other) => other.isIssuer && wasCreatedFor(other, resource))
    : role.writes.includes(resource));

const section = (title: string, lines: string[]) => (lines.length === 0 ? [] : [`-- ${title}`, ...lines]);

/**
 * `roles` were read before the removal, and `removed` resources are no longer fenced. A role is kept if one of the
 * `remaining` resources may use it. Without `remaining`, the schema is gone and every role is listed.
 */
export const describeLeftoverRoles = (
  roles: readonly InitRole[],
  removed: readonly string[],
  remaining?: readonly string[],
): string[] => {
  const isAll = remaining === undefined;
  const listUsers = (role: InitRole) => (remaining ?? []).filter((resource) => mayUse(resource, role, roles));
  const created = roles.filter((role) =>
    role.resource === null
      ? removed.some((resource) => wasCreatedFor(role, resource))
      : isAll || removed.some((resource) => mayUse(resource, role, roles)),
  );
  const shared = created.filter((role) => listUsers(role).length > 0);
  const possible = isAll ? roles.filter((role) => !created.includes(role)) : [];
  return [
    ...section(
      "These roles from fenceline init remain. Once no workload or FencedResource uses them, run in this database:",
      created.filter((role) => !shared.includes(role)).map(dropRole),
    ),
    ...shared
      .filter((role) => removed.some((resource) => wasCreatedFor(role, resource)))
      .map(
        (role) =>
          `-- Keep the role ${role.role} and its Secret, which ${listUsers(role).join(", ")} may use.`,
      ),
    ...section(
      "These roles remain, and may be from fenceline init 0.1.0. Check that before you drop them:",
      possible.map((role) => dropRole(role).replace(/^(-- )?/, "-- ")),
    ),
  ];
};
