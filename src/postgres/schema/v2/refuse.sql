-- As in version 1, except that an admin's probe is not counted either.

create or replace function fenceline.refuse(code text, m fenceline.mark, offered text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  probing boolean := current_setting('fenceline.probe', true) = 'on'
    and (fenceline.acts_as(session_user, 'fenceline_issuer'::regrole)
      or fenceline.acts_as(session_user, 'fenceline_admin'::regrole));
  word text := case code
    when 'FNC01' then 'stale_fencing_token'
    when 'FNC02' then 'missing_fencing_token'
    when 'FNC04' then 'token_never_issued'
    when 'FNC07' then 'boundary_closed'
    when 'FNC08' then 'token_already_used'
  end;
  advice text := case code
    when 'FNC01' then 'A higher token was granted: stop this work. It is refused for good, do not try it again.'
    when 'FNC02' then format('Call fenceline.enter(%L, <token>) in this transaction before writing.', m.resource)
    when 'FNC04' then 'The token is above every one that was granted: take it from the holder''s own grant.'
    when 'FNC07' then 'The database was restarted, restored or replaced: wait until the controller opens it again.'
    when 'FNC08' then 'This token has carried its one effect, maybe by a commit whose answer was lost.'
  end;
begin
  if probing is not true then
    perform nextval('fenceline.refused_' || m.id);
    if code in ('FNC01', 'FNC02') then
      perform nextval('fenceline.' || case code when 'FNC01' then 'stale_' else 'missing_' end || m.id);
    end if;
  end if;
  raise exception using errcode = code, message = word, hint = advice,
    detail = json_build_object('resource', m.resource, 'offered', offered, 'accepted', m.granted::text)::text;
end
$fn$
