-- Unseals a sequence only by raising its ceiling, so that a repeated or delayed call changes nothing. [R]

create function fenceline.sequence_unseal(resource text, at bigint, by text)
returns table (base bigint, ceiling bigint, sealed boolean, issuer text, copied boolean)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_column
begin
  if current_setting('synchronous_commit') in ('off', 'local', 'remote_write') then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  update fenceline.sequence s set sealed = false, ceiling = $2
    where s.resource = $1 and s.sealed and s.ceiling < $2 and s.issuer = $3 and s.place = fenceline.place();
  return query select * from fenceline.sequence_state($1);
end
$fn$;
revoke all on function fenceline.sequence_unseal(text, bigint, text) from public;
grant execute on function fenceline.sequence_unseal(text, bigint, text) to fenceline_issuer
