-- Whether audit mode also accepts an invalid token that this session presents. With fenced transactions it accepts only
-- writes without a token, because those transactions rely on the result of `enter`. [F3]

create function fenceline.audits_tokens(resource text) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $fn$
begin
  if not fenceline.auditing($1) then
    return false;
  end if;
  return not exists (select from fenceline.transaction_role t where t.resource = $1);
end
$fn$
