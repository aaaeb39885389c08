-- Guards a table, or repairs its guard.

create or replace function fenceline.guard(relation regclass, resource text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  partitioned boolean := (select c.relkind = 'p' from pg_class c where c.oid = $1);
  member record;
  events text;
begin
  perform fenceline.register($1, $2);
  execute format('lock table %s in share row exclusive mode', $1);
  -- What was a partition once, and lost all but this.
  for member in select t.tgrelid as relid from pg_trigger t
    where t.tgname = 'fenceline_statement' and t.tgtype = 32 and t.tgargs = convert_to($2, getdatabaseencoding()) || '\x00'
      and not exists (select from pg_inherits i where i.inhrelid = t.tgrelid)
  loop
    execute format('drop trigger fenceline_statement on %s', member.relid::regclass);
  end loop;
  for member in select * from fenceline.members($1) x where x.kind not in ('r', 'p') loop
    raise exception using errcode = '42809',
      message = format('%s is a part of %s and cannot be guarded', member.relid::regclass, $1),
      hint = 'Detach it first: a foreign table is written elsewhere.';
  end loop;
  for member in select * from fenceline.members($1) loop
    -- Statement triggers are never cloned. Rows of a partition have clones of the root's row trigger.
    events := case when partitioned and not member.root then 'truncate' else 'insert or update or delete or truncate' end;
    execute format(
      'create or replace trigger fenceline_statement after %s on %s for each statement execute function fenceline.judge(%L)',
      events, member.relid::regclass, $2);
    if partitioned and member.root then
      execute format(
        'create or replace trigger fenceline_row before insert or update or delete on %s for each row execute function fenceline.judge_row(%L)',
        $1, $2);
      execute format('alter table %s enable always trigger fenceline_statement, enable always trigger fenceline_row', $1);
    elsif partitioned then
      execute format('alter table only %s enable always trigger fenceline_statement', member.relid::regclass);
    else
      execute format(
        'create or replace trigger fenceline_apply before insert or update or delete on %s for each row execute function fenceline.judge_row(%L)',
        member.relid::regclass, $2);
      execute format('alter table only %s enable always trigger fenceline_statement, enable replica trigger fenceline_apply', member.relid::regclass);
    end if;
  end loop;
  for member in select * from fenceline.expected_triggers($1, $2) e where e.name = 'fenceline_enter' loop
    execute format(
      'create or replace trigger fenceline_enter before insert or update or delete or truncate on %s for each statement execute function fenceline.admit(%L)',
      member.relid::regclass, $2);
    execute format('alter table only %s enable always trigger fenceline_enter', member.relid::regclass);
  end loop;
  -- For the probe, which writes no row.
  execute format('grant update, insert on %s to fenceline_prober', $1);
  if not has_schema_privilege('fenceline_prober', (select c.relnamespace from pg_class c where c.oid = $1), 'USAGE') then
    begin
      execute (select format('grant usage on schema %I to fenceline_prober', n.nspname)
        from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = $1);
    exception when insufficient_privilege then
      raise notice 'the owner of its schema has to run: grant usage on the schema to fenceline_prober';
    end;
  end if;
end
$fn$
