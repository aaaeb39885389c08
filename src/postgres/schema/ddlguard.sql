-- The DDL guard: event triggers that stop table owners from disabling the guard, even briefly and undetectably, and
-- that guard new partitions and replaced tables. If this role cannot create them, `findBypasses` reports a warning.
-- The function runs with the installing role's privileges, so that role owns the function, the tables it reads, and
-- the schema, whose owner could drop both. `fenceline_owner` keeps the privileges that its functions need.
--
-- It runs once per command, and guarding runs several commands per partition. So it reads only the changed table and
-- its descendants, and only through indexes: the statistics of the catalogs lag behind thousands of new triggers.
--
-- ddl-guard.ts supplies the subqueries, whose names begin with a colon.

do $do$
declare
  registry regclass;
  -- Set by ownership.sql, or to 'requested' for --ddl-guard.
  wanted text := current_setting('fenceline.ddl_guard', true);
  holder regrole := (select n.nspowner from pg_namespace n where n.nspname = 'fenceline');
begin
  if holder <> 'fenceline_owner'::regrole then
    if wanted = 'requested' and (select count(*) from pg_event_trigger e
      where e.evtname in ('fenceline_ddl', 'fenceline_drop', 'fenceline_rewrite') and e.evtenabled = 'A') < 3 then
      raise exception using errcode = '55000',
        message = format('cannot install the DDL guard, because %s owns the schema fenceline: install as that role', holder);
    end if;
    return;
  end if;
  -- An application with fenced transactions may run its migrations as the tables' owner, which the DDL guard would reject.
  if wanted in ('new', 'absent') then
    if current_setting('fenceline.skip_ddl_guard', true) = 'on' then
      return;
    elsif to_regclass('fenceline.transaction_role') is not null then
      perform from fenceline.transaction_role;
      if found then
        return;
      end if;
    end if;
  end if;
  if not (select r.rolsuper from pg_roles r where r.rolname = current_user) then
    -- The DDL guard rejects commands that work without it, so an upgrade or repair does not add it.
    if wanted = 'absent' then
      return;
    end if;
    -- Managed services allow event triggers without a superuser. No catalog shows that, and each denies them differently.
    -- ownership.sql has just freed these names.
    begin
      create function fenceline.doorkeeper() returns event_trigger language plpgsql as 'begin end';
      create event trigger fenceline_rewrite on table_rewrite execute function fenceline.doorkeeper();
      alter event trigger fenceline_rewrite enable always;
      drop event trigger fenceline_rewrite;
      raise exception using errcode = 'FNC00';
    exception
      when sqlstate 'FNC00' then null;
      when others then
        if wanted in ('existing', 'requested') then
          raise exception using errcode = '55000', message = format(
            'cannot install the DDL guard, because %I cannot create event triggers (SQLSTATE %s): install as a role that can, or %s',
            current_user, sqlstate, case wanted when 'requested' then 'omit --ddl-guard'
              else 'drop the event triggers fenceline_ddl, fenceline_drop and fenceline_rewrite to continue without it' end);
        end if;
        return;
    end;
  end if;
  alter schema fenceline owner to current_user;
  grant usage, create on schema fenceline to fenceline_owner;
  for registry in select c.oid from pg_class c where c.relnamespace = 'fenceline'::regnamespace
    and c.relname in ('guarded', 'policy') and c.relowner = 'fenceline_owner'::regrole
  loop
    execute format('alter table %s owner to current_user', registry);
    execute format('grant select, insert, update, delete on %s to fenceline_owner', registry);
  end loop;
  create or replace function fenceline.doorkeeper() returns event_trigger
  language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off set quote_all_identifiers = off
    set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set plan_cache_mode = force_generic_plan as $fn$
#variable_conflict use_column
declare
  migrating boolean := :is_migrator;
  changed record;
  root_id oid;
  root_resource text;
  subject text;
  command text;
  reason text;
  migrator_may boolean := false;
  -- Unless a superuser owns this function, it may lack the privileges to change a table's triggers.
  may_alter boolean;
begin
  if tg_event = 'table_rewrite' then
    select pg_event_trigger_table_rewrite_oid() as relid into changed;
    root_id := :root_of_changed;
    -- Reason 4: the values of a column are recomputed by an arbitrary expression.
    if root_id is not null and pg_event_trigger_table_rewrite_reason() & 4 <> 0 and not migrating then
      reason := 'this command would rewrite its rows';
      migrator_may := true;
    end if;
  elsif tg_event = 'sql_drop' then
    for changed in select d.address_names as names, x.oid as relid
      from pg_event_trigger_dropped_objects() d
        left join pg_namespace n on n.nspname = d.address_names[1]
        left join pg_class x on x.relnamespace = n.oid and x.relname = d.address_names[2]
      where d.object_type = 'trigger' and starts_with(d.address_names[3], 'fenceline_')
    loop
      if changed.relid is not null then
        select own.relid, own.resource into root_id, root_resource from fenceline.guarded own where own.relid = :root_of_changed;
        continue when not found;
        select format('this command would drop the trigger %I', c.name) into reason from :trigger_changes c
          where c.relid = changed.relid and c.name = changed.names[3] and c.problem = 'missing';
      elsif changed.names[3] in ('fenceline_statement', 'fenceline_apply', 'fenceline_row') and not migrating then
        -- A dropped partition has left the catalog, but this session still holds the lock on its parent.
        subject := coalesce(
          (select own.name from fenceline.guarded own join pg_event_trigger_dropped_objects() d
            on d.object_type = 'table' and d.objid = own.relid limit 1),
          (select max(:root_of_locked)::regclass::text from pg_locks l join pg_class x on x.oid = l.relation
            where l.pid = pg_backend_pid() and l.mode = 'AccessExclusiveLock' and x.relkind = 'p'),
          format('%I.%I', changed.names[1], changed.names[2]));
        reason := format('this command would drop %I.%I', changed.names[1], changed.names[2]);
        migrator_may := true;
      end if;
      exit when reason is not null;
    end loop;
  else
    for changed in select c.classid, c.command_tag as tag, t.tgname, coalesce(t.tgrelid, r.ev_class, c.objid) as relid
      from pg_event_trigger_ddl_commands() c
        left join pg_trigger t on c.classid = 'pg_trigger'::regclass and t.oid = c.objid
        left join pg_rewrite r on c.classid = 'pg_rewrite'::regclass and r.oid = c.objid
      where c.classid in ('pg_class'::regclass, 'pg_trigger'::regclass, 'pg_rewrite'::regclass, 'pg_namespace'::regclass)
      -- Renaming a schema renames its tables.
      union all select 'pg_class'::regclass::oid, c.command_tag, null, x.oid
      from pg_event_trigger_ddl_commands() c join pg_class x on x.relnamespace = c.objid and x.relkind in ('r', 'p')
      where c.classid = 'pg_namespace'::regclass
    loop
      continue when changed.classid = 'pg_namespace'::regclass;
      root_id := :root_of_changed;
      -- A table that takes a registered name takes over the entry. The previous table keeps its triggers.
      select own.name, format('grant update, insert on %I.%I to fenceline_prober; grant usage on schema %1$I to fenceline_prober',
          n.nspname, x.relname), pg_has_role(x.relowner, 'USAGE') and has_schema_privilege(n.oid, 'USAGE') into subject, command, may_alter
        from pg_class x join pg_namespace n on n.oid = x.relnamespace
          join fenceline.guarded own on parse_ident(own.name) = array[n.nspname, x.relname]::text[]
        where root_id is null and x.oid = changed.relid and x.relkind in ('r', 'p');
      if found and not may_alter then
        raise warning '% is not guarded, because % cannot alter it: run fenceline guard install', subject, current_user;
      elsif found then
        root_id := changed.relid;
        update fenceline.guarded own set relation = root_id where own.name = subject;
        execute command;
      end if;

      select own.name into subject from fenceline.guarded own
        where own.relid = root_id and parse_ident(own.name) <> parse_ident(own.relid::regclass::text) and not migrating;
      if found then
        reason := 'renaming it would let an unguarded table take its name';
        migrator_may := true;
        exit;
      end if;
      select :root_of_child::regclass::text into subject
        from (select * from pg_inherits where inhparent = changed.relid union select * from pg_inherits where inhrelid = changed.relid) i
        where :root_of_child <> coalesce(:root_of_parent, 0) limit 1;
      if found then
        reason := 'writes through an unguarded parent would not be checked';
        exit;
      end if;
      continue when root_id is null;
      if changed.classid = 'pg_rewrite'::regclass then
        reason := 'a rule could redirect its writes';
        exit;
      end if;

      root_resource := (select own.resource from fenceline.guarded own where own.relid = root_id);
      -- A trigger is created and enabled by separate commands. Under another name, it could be dropped unnoticed.
      select min(format('the trigger %I would be %s', c.name, replace(c.problem, 'unexpected', 'renamed or duplicated')))
            filter (where c.relid = changed.relid and case when changed.tag = 'ALTER TABLE' then c.problem not in ('missing', 'unexpected')
              else c.name = changed.tgname::text and c.problem in ('modified', 'unexpected') end),
          min(c.statement) filter (where c.problem = 'missing'),
          bool_and((select pg_has_role(x.relowner, 'USAGE') and has_schema_privilege(x.relnamespace, 'USAGE') from pg_class x where x.oid = c.relid))
            filter (where c.problem = 'missing')
        into reason, command, may_alter from :trigger_changes c;
      exit when reason is not null;
      continue when changed.classid <> 'pg_class'::regclass;

      if not may_alter then
        raise warning '% is not fully guarded, because % cannot alter it: run fenceline guard install', root_id::regclass, current_user;
      elsif command is not null then
        -- These commands fire this function again. Creating every trigger first ends that recursion.
        for command in
          with missing as (select * from :trigger_changes c where c.problem = 'missing' and c.target = c.relid)
          select s.statement from (
            select c.statement, 1 as step from missing c
            union all
            select format('alter table %s %s %s', case when c.relid <> root_id then 'only' end, c.relid::regclass, string_agg(c.enable, ', ')),
                case when c.relid = root_id then 2 else 3 end
              from missing c group by c.relid
          ) s order by s.step
        loop
          execute command;
        end loop;
      end if;

      continue when not exists (select from pg_class x where x.oid = changed.relid and x.relkind = 'p');
      -- The search reads every trigger, so it is skipped if this transaction has detached nothing.
      continue when current_setting('track_counts')::boolean and pg_stat_get_xact_tuples_deleted('pg_inherits'::regclass) = 0;
      command := (select string_agg(d.statement, '; ') from :detached_triggers d);
      continue when command is null;
      if not migrating then
        reason := 'this command would detach a partition';
        migrator_may := true;
        exit;
      end if;
      begin
        execute command;
      exception when insufficient_privilege then
        raise warning 'a detached partition of % keeps its fenceline triggers, because % cannot drop them: drop them as its owner',
          root_id::regclass, current_user;
      end;
    end loop;
  end if;
  if reason is not null then
    subject := coalesce(subject, root_id::regclass::text);
    raise exception using errcode = '42501', message = format('%s is guarded: %s', subject, reason),
      hint = format('Run it %sin one transaction between fenceline.unguard(%L) and fenceline.guard.',
        case when migrator_may then 'as a login role that has fenceline_migrator, or ' end, subject);
  end if;
end
$fn$;
  alter function fenceline.doorkeeper() owner to current_user;
  revoke all on function fenceline.doorkeeper() from public;
  drop event trigger if exists fenceline_ddl;
  drop event trigger if exists fenceline_drop;
  drop event trigger if exists fenceline_rewrite;
  create event trigger fenceline_ddl on ddl_command_end execute function fenceline.doorkeeper();
  create event trigger fenceline_drop on sql_drop execute function fenceline.doorkeeper();
  create event trigger fenceline_rewrite on table_rewrite execute function fenceline.doorkeeper();
  alter event trigger fenceline_ddl enable always;
  alter event trigger fenceline_drop enable always;
  alter event trigger fenceline_rewrite enable always;
end
$do$
