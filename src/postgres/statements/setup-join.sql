-- Adds the worker to a guard that already exists, and keeps its other settings: they may have been changed on purpose.

set local fenceline.guard = :'guard';
do $do$
declare
  wanted record;
  stored record;
begin
  select * into wanted from json_to_record(current_setting('fenceline.guard')::json) as g
    (resource text, worker text, "connectionTokens" boolean, roles text[], enforcement text);
  perform fenceline.configure_policy(p.resource, roles => p.roles || wanted.worker)
    from fenceline.policy p where p.resource = wanted.resource and p.roles <> '{}' and wanted.worker <> all (p.roles);
  select coalesce(p.connection_tokens, false) as tokens, coalesce(p.roles, '{}') as roles, coalesce(p.enforcement, 'Enforce') as enforcement
    into stored from (select) one left join fenceline.policy p on p.resource = wanted.resource;
  if (stored.tokens, stored.roles, stored.enforcement) <> (wanted."connectionTokens", wanted.roles, wanted.enforcement) then
    raise warning using hint = 'Set these values in resource.yaml before you apply it, or change them with fenceline guard install.',
      message = format('the guard of %s keeps its settings: connectionTokens %s, roles %s, enforcement %s',
        wanted.resource, stored.tokens::text, to_json(stored.roles), stored.enforcement);
  end if;
end
$do$
