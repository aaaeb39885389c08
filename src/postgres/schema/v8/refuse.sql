-- Rejects a token. Sequences, which survive the rollback, count rejections, except for probes and audited tokens.
-- A replicated mark can lack them until the next installation.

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
    when 'FNC01' then 'A higher token was granted: stop this work and do not retry it.'
    when 'FNC02' then format('Call fenceline.enter(%L, <token>) in this transaction before writing.', m.resource)
    when 'FNC04' then 'The token was never granted: use the token from the holder''s own grant.'
    when 'FNC07' then 'The database was restarted, restored or replaced: wait until the controller reopens it.'
    when 'FNC08' then 'This token was already used, possibly by a commit whose response was lost.'
  end;
begin
  if code = 'FNC02' and exists (select from fenceline.policy p where p.resource = m.resource and p.connection_tokens) then
    advice := 'No token arrived with this connection. Run the program under fenceline exec or in an injected pod, and'
      ' if its driver ignores PGOPTIONS, name its URL variable there. A pooler such as PgBouncer drops the option:'
      ' connect directly to PostgreSQL, or c' || substr(advice, 2);
  elsif code = 'FNC02' and strpos(',' || fenceline.startup_tokens(), ',' || m.resource || ':') > 0 then
    advice := advice || ' To accept the token of this connection instead, set spec.boundary.postgresql.connectionTokens.';
  end if;
  if probing is not true and not fenceline.audits_tokens(m.resource) then
    perform nextval(to_regclass('fenceline.refused_' || m.id));
    if code in ('FNC01', 'FNC02') then
      perform nextval(to_regclass('fenceline.' || case code when 'FNC01' then 'stale_' else 'missing_' end || m.id));
    end if;
  end if;
  raise exception using errcode = code, message = word, hint = advice,
    detail = json_build_object('resource', m.resource, 'offered', offered, 'accepted', m.granted::text)::text;
end
$fn$
