/** A guard's policy: which roles need a token, how they present it, and whether it is enforced. */
import { z } from "zod";
import { sql, type Statement } from "../sql.ts";

/** The schema version that these statements require. */
export const policySchemaVersion = 5;
/** The schema version that fenced transactions require. */
export const transactionsSchemaVersion = 8;

const policyRow = z.object({
  connectionTokens: z.boolean(),
  /** Empty if every role is fenced. */
  roles: z.array(z.string()),
  enforcement: z.enum(["Audit", "Enforce"]),
});
type TablePolicy = z.infer<typeof policyRow>;
export interface GuardPolicy extends TablePolicy {
  /** The roles that may present the resource's tokens without fenceline_worker. Empty without fenced transactions. */
  transactionRoles: string[];
}
export type GuardPolicyChange = { [Name in keyof GuardPolicy]?: GuardPolicy[Name] | undefined };

const textArray = (items: readonly string[]): string =>
  `array[${items.map((item) => sql`${item}`).join(", ")}]::text[]`;

/** Returns no row if the policy was never configured. */
export const storedPolicy = (resource: string): Statement<TablePolicy> => ({
  text: sql`select connection_tokens as "connectionTokens", roles, enforcement from fenceline.policy where resource = ${resource}`,
  row: policyRow,
});

/** Lists the transaction roles of one resource, or of all. `isUsable` is false if a role or its privileges are missing. */
export const storedTransactionRoles = (
  resource?: string,
): Statement<{ resource: string; role: string; isUsable: boolean; isSuperuser: boolean }> => ({
  text: sql`select t.resource, t.role, r.rolsuper is true as "isSuperuser",
      coalesce(has_schema_privilege(r.oid, 'fenceline', 'USAGE') and not exists (
        select from pg_proc p where p.pronamespace = 'fenceline'::regnamespace
            and p.proname ~ '^(enter|enter_key|(save|read)_checkpoint|effect_(claim|write))$'
            and not has_function_privilege(r.oid, p.oid, 'EXECUTE')), false) as "isUsable"
    from fenceline.transaction_role t left join pg_roles r on r.rolname::text = t.role
    where t.resource = coalesce(${resource}, t.resource) order by 1, 2`,
  row: z.object({ resource: z.string(), role: z.string(), isUsable: z.boolean(), isSuperuser: z.boolean() }),
});

/** Replaces the transaction roles of a resource, and creates its high-water mark. Requires fenceline_owner. */
export const configureTransactions = (resource: string, roles: readonly string[]): Statement<unknown> => ({
  text: `select fenceline.configure_transactions(${sql`${resource}`}, ${textArray(roles)})`,
  row: z.unknown(),
});

/** Configures the policy of the guarded tables. Omitted settings keep their values. */
export const configurePolicy = (
  resource: string,
  { connectionTokens, roles, enforcement }: GuardPolicyChange,
): Statement<unknown> => {
  const values = [
    sql`${resource}`,
    ...(connectionTokens === undefined ? [] : [`connection_tokens => ${connectionTokens}`]),
    ...(roles === undefined ? [] : [`roles => ${textArray(roles)}`]),
    ...(enforcement === undefined ? [] : [sql`enforcement => ${enforcement}`]),
  ];
  return { text: `select fenceline.configure_policy(${values.join(", ")})`, row: z.unknown() };
};

/** Ends audit mode as the issuer. */
export const enforce = (resource: string): Statement<unknown> => ({
  text: sql`select fenceline.enforce(${resource})`,
  row: z.unknown(),
});

/** Works without the `fenceline` schema. */
export const missingRoles = (roles: readonly string[]): Statement<{ role: string }> => ({
  text: `select role from unnest(${textArray(roles)}) role where not exists (select from pg_roles r where r.rolname::text = role)`,
  row: z.object({ role: z.string() }),
});

/** Lists every login role, and whether it needs a token. */
export const writers = (resource: string): Statement<{ role: string; fenced: boolean }> => ({
  text: sql`select role, fenced from fenceline.writers(${resource})`,
  row: z.object({ role: z.string(), fenced: z.boolean() }),
});

const auditRow = z.object({
  role: z.string().nullable(),
  application: z.string().nullable(),
  table: z.string().nullable(),
  sqlstate: z.string().nullable(),
  transactions: z.coerce.number(),
  firstSeen: z.string().nullable(),
  lastSeen: z.string().nullable(),
});
export type AuditRow = z.infer<typeof auditRow>;

const rfc3339 = 'YYYY-MM-DD"T"HH24:MI:SS"Z"';

/** A row without a role counts the writes that could not be recorded. */
export const auditReport = (resource: string): Statement<AuditRow> => ({
  text: sql`select role, application, relation as "table", code as sqlstate, transactions,
      to_char(first_seen at time zone 'UTC', ${rfc3339}) as "firstSeen", to_char(last_seen at time zone 'UTC', ${rfc3339}) as "lastSeen"
    from fenceline.audit_report(${resource})`,
  row: auditRow,
});

export const auditReset = (resource: string): Statement<unknown> => ({
  text: sql`select fenceline.audit_reset(${resource})`,
  row: z.unknown(),
});
