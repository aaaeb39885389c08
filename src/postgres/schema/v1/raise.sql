-- Every rejection has the same format: MESSAGE is the code, DETAIL a JSON object and HINT the fix. Sequences, which
-- survive the rollback, count total, stale-token and missing-token rejections. The issuer's probe is not counted.

create function fenceline.raise(code text, message text, detail json, hint text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
begin
  raise exception using errcode = code, message = message, detail = detail::text, hint = hint;
end
$fn$
