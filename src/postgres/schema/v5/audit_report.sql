-- Summarizes the audit records. A row without a role counts the writes that could not be recorded.

create function fenceline.audit_report(resource text)
returns table (role text, application text, relation text, code text, transactions bigint, first_seen timestamptz, last_seen timestamptz)
language sql security definer set search_path = pg_catalog, pg_temp as $fn$
  select a.role, a.application, a.relation, a.code, sum(a.transactions)::bigint, min(a.first_seen), max(a.last_seen)
    from fenceline.audit a where a.resource = $1 group by 1, 2, 3, 4
  union all
  select null, null, null, null, n, null, null
    from pg_sequence_last_value(to_regclass(fenceline.audit_counter($1))) n where n is not null
  order by 1, 2, 3, 4
$fn$
