-- Guards a table or repairs its guard, with the privileges of the caller. It locks the table only if a trigger differs.

create or replace function fenceline.guard(relation regclass, resource text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  member record;
  command text;
  home regnamespace := (select c.relnamespace from pg_class c where c.oid = $1);
begin
  perform fenceline.register($1, $2);
  perform fenceline.check_key_column($1, g.key_column) from fenceline.guarded g where g.relid = $1;
  for command in select * from fenceline.detached_triggers($2) loop
    execute command;
  end loop;
  for member in select * from fenceline.members($1) x where x.kind not in ('r', 'p') loop
    raise exception using errcode = '42809',
      message = format('cannot guard %s: its partition or child %s is a foreign table', $1, member.relid::regclass),
      hint = 'Detach it first, because its rows can be changed on the remote server.';
  end loop;
  if exists (select from fenceline.trigger_changes($1, $2)) then
    execute format('lock table %s in share row exclusive mode', $1);
    -- The DDL guard checks all of a table's triggers at ALTER TABLE, so they are enabled last, starting at the root.
    for command in
      with change as (select distinct c.target, c.statement, c.enable from fenceline.trigger_changes($1, $2) c)
      select s.statement from (
        select c.statement, 1 as step from change c where c.statement is not null
        union all
        select format('alter table %s %s %s', case when c.target <> $1 then 'only' end, c.target::regclass, string_agg(c.enable, ', ')),
            case when c.target = $1 then 2 else 3 end
          from change c where c.enable is not null group by c.target
      ) s order by s.step
    loop
      execute command;
    end loop;
  end if;
  if not (has_table_privilege('fenceline_prober', $1, 'UPDATE') and has_table_privilege('fenceline_prober', $1, 'INSERT')) then
    execute format('grant update, insert on %s to fenceline_prober', $1);
  end if;
  if not has_schema_privilege('fenceline_prober', home::oid, 'USAGE') then
    begin
      execute format('grant usage on schema %s to fenceline_prober', home);
    exception when insufficient_privilege then
      raise notice 'the schema owner has to run: grant usage on schema % to fenceline_prober', home;
    end;
  end if;
end
$fn$
