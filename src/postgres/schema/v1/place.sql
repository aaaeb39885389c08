-- Identifies this database and its server start. Two results are equal only if no data can have been lost between them:
-- the timeline detects a promotion, the database OID a TEMPLATE copy or rename, and the start time a file-level copy.

create function fenceline.place() returns text
language sql volatile set search_path = pg_catalog, pg_temp as $fn$
  select concat_ws('.', (select s.system_identifier from pg_control_system() s),
    substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8),
    (select d.oid from pg_database d where d.datname = current_database()))
$fn$
