-- Raises the high-water mark. This is the first of the issuer's functions; see also reopen, mark and evict.

-- Strict: only above the mark, or exactly the attempt that stands there. True where it raised. Never opens, never lowers.
create function fenceline.advance(resource text, token bigint, attempt text, issuer text) returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_variable
declare
  m fenceline.mark;
begin
  if $2 is null or $2 < 1 or coalesce($3, '') = '' or coalesce($4, '') = '' then
    perform fenceline.malformed('advance needs a token, an attempt and an issuer');
  end if;
  if current_setting('synchronous_commit') in ('off', 'local', 'remote_write') then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  -- Whoever waits here is helped by evict; this ends what a client forgot.
  if current_setting('lock_timeout') = '0' then
    perform set_config('lock_timeout', '10s', true);
  end if;
  perform pg_advisory_xact_lock(1179534156, hashtext($1));
  select * into m from fenceline.mark k where k.resource = $1 for update;
  if not found then
    perform fenceline.unknown($1, $2::text);
  end if;
  if m.issuer is distinct from issuer and m.issuer is not null then
    perform fenceline.raise('FNC06', 'issuer_mismatch',
      json_build_object('resource', $1, 'offered', $2::text, 'accepted', m.granted::text, 'issuer', m.issuer),
      'Another cluster issues the tokens of this resource: use another resource name, or take it over by hand.');
  end if;
  if fenceline.closing(m) is not null then
    perform fenceline.raise('FNC07', 'boundary_closed',
      json_build_object('resource', $1, 'offered', $2::text, 'accepted', m.granted::text, 'closing', fenceline.closing(m)),
      'The database was restarted, restored or replaced: fenceline.reopen opens it again.');
  end if;
  if m.issuer is not null and m.granted = $2 and m.attempt = $3 then
    return false;
  end if;
  if $2 <= m.granted then
    perform fenceline.raise('FNC01', 'stale_fencing_token',
      json_build_object('resource', $1, 'offered', $2::text, 'accepted', m.granted::text),
      'The mark is above, or at this token for another attempt: read the Lease again.');
  end if;
  update fenceline.mark k
    set granted = $2, attempt = $3, issuer = $4, home = fenceline.identity()
    where k.id = m.id;
  return true;
end
$fn$
