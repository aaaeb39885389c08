-- Seals a sequence. Unlike `sequence_seal`, it creates a missing one, so that `sequence_open` cannot open it later.

create function fenceline.sequence_standby(resource text, at bigint, by text)
returns table (base bigint, ceiling bigint, sealed boolean, issuer text, copied boolean)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_column
begin
  if current_setting('synchronous_commit') in ('off', 'local', 'remote_write') then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  insert into fenceline.sequence as s (resource, base, ceiling, issuer, sealed, place)
    values ($1, 0, $2, $3, true, fenceline.place())
  on conflict on constraint sequence_pkey do update set sealed = true where s.issuer = excluded.issuer;
  return query select * from fenceline.sequence_state($1);
end
$fn$;
revoke all on function fenceline.sequence_standby(text, bigint, text) from public;
grant execute on function fenceline.sequence_standby(text, bigint, text) to fenceline_issuer
