-- The PostgreSQL token store. It avoids SQL sequences, because `nextval` can repeat a value after a crash before
-- commit.

-- The block (base, ceiling]: fewer than count at the end of the range. No row: none; sequence_state says why.
create function fenceline.reserve(resource text, count bigint, at_least bigint, issuer text)
returns table (base bigint, ceiling bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_variable
declare
  s fenceline.sequence;
begin
  if $2 is null or $2 < 0 or $3 is null or $3 < 0 then
    perform fenceline.malformed('reserve needs a count and a lowest token, both 0 or more');
  end if;
  if current_setting('synchronous_commit') in ('off', 'local', 'remote_write') then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  select * into s from fenceline.sequence q where q.resource = $1 for update;
  if not found or s.sealed or s.issuer is distinct from $4 or s.place <> fenceline.place() then
    return;
  end if;
  base := greatest(s.ceiling, $3);
  if $2 > 0 and base = 9223372036854775807 then
    return;
  end if;
  ceiling := case when base > 9223372036854775807 - $2 then 9223372036854775807 else base + $2 end;
  if ceiling > s.ceiling then
    update fenceline.sequence q set ceiling = reserve.ceiling where q.resource = $1;
  end if;
  return next;
end
$fn$
