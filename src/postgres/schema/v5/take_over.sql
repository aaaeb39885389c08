-- Transfers a resource's guard and sequence to another cluster. The high-water mark stays but belongs to no attempt, so
-- the next token must be higher. The previous cluster is rejected from now on.

create or replace function fenceline.take_over(resource text, issuer text, reason text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_variable
declare
  m fenceline.mark;
  before text;
begin
  if coalesce($2, '') = '' or coalesce($3, '') = '' then
    perform fenceline.malformed('take_over needs an issuer and a reason');
  end if;
  if current_setting('synchronous_commit') in ('off', 'local', 'remote_write') then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  perform pg_advisory_xact_lock(1179534156, fenceline.gate($1));
  select * into m from fenceline.mark k where k.resource = $1 for update;
  select coalesce(m.issuer, s.issuer) into before
    from (values (1)) x left join fenceline.sequence s on s.resource = $1;
  if m.id is null and before is null then
    perform fenceline.unknown($1, null);
  end if;
  perform fenceline.may_manage($1);
  update fenceline.mark k
    set issuer = $2, attempt = null, home = coalesce(k.home, fenceline.identity())
    where k.id = m.id;
  update fenceline.sequence s set issuer = $2 where s.resource = $1;
  insert into fenceline.takeover (resource, before, after, reason) values ($1, before, $2, $3);
end
$fn$
