/**
 * Least-privilege roles. Roles are server-wide, so an installation in another database may have created them.
 *
 * | Role | Privileges |
 * | --- | --- |
 * | fenceline_owner | owns all guard objects; not used for login |
 * | fenceline_admin | guard and unguard tables that it owns |
 * | fenceline_issuer | advance, evict, reopen, reserve, mark, probe; save the history |
 * | fenceline_worker | enter; checkpoints and effects under its token |
 * | fenceline_reader | mark; read checkpoints, effects and history |
 * | fenceline_migrator | write without a token; rewrite, rename and drop guarded tables that it owns |
 * | fenceline_prober | UPDATE on guarded tables for the probe, which changes no row; not used for login |
 */
export const roleNames = [
  "fenceline_owner",
  "fenceline_admin",
  "fenceline_issuer",
  "fenceline_worker",
  "fenceline_reader",
  "fenceline_migrator",
  "fenceline_prober",
] as const;

/** SQLSTATE raised when an administrator must intervene. The error detail lists the statements to run. */
export const administratorNeeded = "FNC10";
