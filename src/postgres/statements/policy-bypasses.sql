-- Lists the bypasses that result from a resource's policy.

with p as (select * from fenceline.policy where resource = :'resource'),
defaults as (
  select substr(c, length('fenceline.tokens=') + 1) as value,
    case s.setrole when 0 then 'role all' else 'role ' || s.setrole::regrole end
      || case s.setdatabase when 0 then '' else format(' in database %I', current_database()) end as target
  from pg_db_role_setting s, unnest(s.setconfig) c
  where starts_with(lower(c), 'fenceline.tokens=')
    and s.setdatabase in (0, (select d.oid from pg_database d where d.datname = current_database()))
)
select 'default' as kind, format('fenceline.tokens has a default for %s, so a token does not identify its holder', d.target) as door,
    'open' as state, format('alter %s reset fenceline.tokens', d.target) as "closeWith"
  from p join defaults d on p.connection_tokens and strpos(',' || d.value, ',' || p.resource || ':') > 0
union all
-- Only superusers can read the server's configuration files, but this session received the same default.
select 'default', 'fenceline.tokens is set for the server, or in this connection''s options: a server default gives every client a token', 'open',
    '-- remove fenceline.tokens from the server''s configuration, reload it and reconnect the clients; or verify without the option'
  from p, current_setting('fenceline.tokens', true) own
  where p.connection_tokens and strpos(',' || own, ',' || p.resource || ':') > 0 and own not in (select d.value from defaults d)
union all
select 'scope', format('the fenced role %I was renamed or dropped', name), 'open',
    '-- list the current roles in spec.boundary.postgresql.roles and in fenceline guard install --role'
  from p, unnest(p.roles) name where not exists (select from pg_roles r where r.rolname = name)
union all
select 'audit', format('%s is in audit mode, which records invalid writes and accepts them', p.resource), 'open',
    format('-- review fenceline guard audit --resource %s, then set spec.boundary.postgresql.enforcement to Enforce', p.resource)
  from p where p.enforcement = 'Audit'
