import { sqlFile } from "./sql-file.ts";

export interface Migration {
  version: number;
  name: string;
  /** A release that does not know this version must not use the schema. */
  breaking: boolean;
  statements: readonly string[];
  /** SQL condition that is true once the migration is applied. Uses only the catalogs, which every role can read. */
  applied: string;
}

const hasColumn = (table: string, column: string): string =>
  `exists (select from pg_attribute a join pg_class c on c.oid = a.attrelid join pg_namespace n on n.oid = c.relnamespace
    where (n.nspname, c.relname, a.attname) = ('fenceline', '${table}', '${column}'))`;

/** Concatenates SQL files into one statement of the migration to `version`. */
const statement = (version: number, ...files: readonly string[]): string =>
  `\n${files.map((file) => sqlFile(`schema/v${version}/${file}`)).join(";\n\n")}`;

/** Ordered, without gaps. A released migration never changes, because databases store its checksum. */
export const migrations: readonly Migration[] = [
  {
    version: 1,
    name: "guard",
    breaking: true,
    statements: [
      statement(1, "tables"),
      statement(1, "place", "identity", "here", "closing"),
      statement(1, "raise", "refuse", "unknown", "malformed"),
      statement(1, "enter", "enter_slowly"),
      statement(1, "judge", "judge_row", "judge_slowly", "note"),
      statement(1, "advance", "reopen", "mark", "refusals", "evict"),
      statement(1, "reserve", "sequence_state", "sequence_open", "sequence_seal", "take_over"),
      statement(
        1,
        "members",
        "may_manage",
        "register",
        "unregister",
        "guard",
        "unguard",
        "configure",
        "touch",
        "probe",
      ),
      statement(1, "rights"),
    ],
    applied: hasColumn("mark", "granted"),
  },
  {
    version: 2,
    name: "restored and hosted databases",
    breaking: false,
    statements: [
      statement(2, "guarded"),
      statement(2, "place", "closing"),
      statement(2, "acts_as", "may_manage", "register", "guard", "unguard", "touch"),
      statement(2, "refuse"),
      statement(2, "enter_slowly"),
      statement(1, "rights"),
    ],
    applied: hasColumn("guarded", "relation"),
  },
  {
    version: 3,
    name: "effects outside, checkpoints, and history",
    breaking: false,
    statements: [
      statement(3, "tables"),
      statement(3, "effect_write", "effect_decide", "effect", "effects", "effect_claim", "add_resource"),
      statement(3, "save_checkpoint", "read_checkpoint", "checkpoints"),
      statement(3, "save_history", "history"),
      statement(3, "rights"),
    ],
    applied: hasColumn("effect", "version"),
  },
  {
    version: 4,
    name: "reconciliation log",
    breaking: false,
    statements: [statement(4, "decision", "effect_decide", "take_decisions")],
    applied: hasColumn("decision", "reported"),
  },
  {
    version: 5,
    name: "connection tokens, roles, audit mode and keys",
    breaking: false,
    statements: [
      statement(5, "sequence_standby", "sequence_unseal"),
      statement(5, "gate", "policy"),
      statement(5, "advance", "reopen", "take_over", "configure", "add_resource"),
      statement(5, "is_migrator"),
      statement(5, "database_id", "fences_role", "exempt", "writers", "configure_policy"),
      statement(5, "auditing", "audit_counter", "audit_write", "audit_report", "audit_reset", "enforce"),
      statement(5, "startup_tokens", "connection_entries", "enter_connection", "admit"),
      statement(5, "refuse", "enter", "enter_slowly", "enter_audited"),
      statement(5, "judge", "judge_row", "judge_write", "judge_slowly"),
      statement(5, "key_tables", "key_closing", "key_state", "key_marks"),
      statement(5, "begin_key_change", "advance_key", "remove_keys", "reopen_keys", "evict_key"),
      statement(5, "key_claim_prefix", "claimed_token", "check_key", "refuse_key", "require_key"),
      statement(5, "enter_key", "enter_key_slowly", "enter_connection_keys", "admit_keys"),
      statement(5, "judge_key", "judge_key_slowly", "judge_truncate", "probe_keys"),
      statement(5, "check_key_column", "set_key_column", "guard_keys", "in_scope", "key_privileges"),
      statement(5, "save_checkpoint", "checkpoints", "effects", "take_decisions"),
      statement(5, "read_checkpoint", "effect_write", "expire_steps", "step_privileges"),
      statement(5, "expected_triggers", "policy_privileges"),
      statement(5, "trigger_changes", "detached_triggers", "probe_write", "guard_privileges"),
      statement(5, "register", "unregister", "guard", "unguard", "probe"),
    ],
    applied: hasColumn("policy", "enforcement"),
  },
  {
    version: 6,
    name: "superseded sessions and evidence",
    breaking: false,
    statements: [
      statement(6, "tag_session", "spare_session", "session_tags", "evict_superseded", "session_privileges"),
      statement(
        6,
        "evidence_tables",
        "key_evidence",
        "record_grant",
        "store_token",
        "record_token",
        "evidence",
      ),
      statement(
        6,
        "advance",
        "advance_key",
        "reopen_keys",
        "audit_reset",
        "check_key",
        "evidence_privileges",
      ),
      statement(6, "connection_entries", "enter", "enter_key", "effect_write"),
      statement(6, "refuse_key", "require_key", "enter_slowly", "enter_key_slowly"),
      statement(6, "enter_connection", "enter_connection_keys", "admit", "admit_keys"),
      statement(6, "judge", "judge_row", "judge_write", "judge_slowly"),
      statement(6, "judge_key", "judge_key_slowly", "judge_truncate", "save_checkpoint", "read_checkpoint"),
      statement(6, "effect_claim", "effect_correct", "effect_decide", "same_request"),
    ],
    applied: hasColumn("presented_token", "slot"),
  },
  {
    version: 7,
    name: "writes without row locks, reloaded dumps and replication",
    breaking: false,
    statements: [
      statement(7, "identity", "reopen"),
      statement(7, "lock_mark", "enter", "enter_slowly", "admit", "read_checkpoint", "audit_write"),
      statement(7, "confirm_claim", "judge", "judge_row", "judge_slowly"),
      statement(7, "check_key", "enter_key", "admit_keys", "judge_key"),
      statement(7, "begin_key_change", "advance_key", "remove_keys", "reopen_keys", "await_writers"),
      statement(7, "takeover", "next_mark_id", "register", "add_resource", "refuse"),
      statement(7, "evict"),
    ],
    applied: hasColumn("takeover", "id"),
  },
  {
    version: 8,
    name: "fenced transactions",
    breaking: false,
    statements: [
      statement(8, "transaction_role", "check_access", "grant_transaction_roles", "configure_transactions"),
      statement(8, "may_manage", "add_resource", "audits_tokens", "refuse", "judge_key_slowly"),
      statement(8, "warn_if_exempt", "record_token", "enter", "enter_key", "enter_key_slowly"),
      statement(8, "read_checkpoint", "effect", "effects", "effect_write", "same_request"),
      statement(8, "probe_enter", "transaction_privileges"),
    ],
    applied: hasColumn("transaction_role", "role"),
  },
];
