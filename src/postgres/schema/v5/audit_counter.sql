-- Names the sequence that counts writes which audit mode accepted but could not record. It exists only in audit mode.

create function fenceline.audit_counter(resource text) returns text
language sql stable set search_path = pg_catalog, pg_temp as $fn$
  select 'fenceline.unrecorded_' || left(encode(sha256(convert_to($1, 'UTF8')), 'hex'), 32)
$fn$
