do $do$
begin
  if not (select r.rolsuper from pg_roles r where r.rolname = current_user) then
    return;
  end if;
  alter schema fenceline owner to current_user;
  grant usage, create on schema fenceline to fenceline_owner;
  alter table fenceline.guarded owner to current_user;
  grant select, insert, update, delete on fenceline.guarded to fenceline_owner;
  create or replace function fenceline.doorkeeper() returns event_trigger
  language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  what record;
  root oid;
  called text;
begin
  if tg_event = 'table_rewrite' then
    -- 4: the values of a column are computed anew, by any expression.
    if pg_event_trigger_table_rewrite_reason() & 4 <> 0
      and (
        with recursive up as (
          select pg_event_trigger_table_rewrite_oid() as oid union select i.inhparent from up join pg_inherits i on i.inhrelid = up.oid
        ) select g.relid from up join fenceline.guarded g on g.relid = up.oid join pg_class k on k.oid = up.oid
          join pg_namespace m on m.oid = k.relnamespace
          -- Another table may have the number of one that was dropped.
          where parse_ident(g.name) = array[m.nspname, k.relname]::text[] or exists (select from pg_trigger t where t.tgrelid = g.relid and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00') limit 1) is not null then
      raise exception using errcode = '42501',
          message = format('%s is guarded: its rows would be rewritten', pg_event_trigger_table_rewrite_oid()::regclass::text),
          hint = format('In one transaction: select fenceline.unguard(%L), this command, and fenceline.guard again.', pg_event_trigger_table_rewrite_oid()::regclass::text);
    end if;
  elsif tg_event = 'sql_drop' then
    for what in select d.address_names as names, x.oid
      from pg_event_trigger_dropped_objects() d
        left join pg_namespace n on n.nspname = d.address_names[1]
        left join pg_class x on x.relnamespace = n.oid and x.relname = d.address_names[2]
      where d.object_type = 'trigger' and d.address_names[3] in ('fenceline_statement', 'fenceline_apply', 'fenceline_row')
    loop
      -- What was unguarded first has no trigger of ours when it is dropped.
      if what.oid is null or (
        with recursive up as (
          select what.oid as oid union select i.inhparent from up join pg_inherits i on i.inhrelid = up.oid
        ) select g.relid from up join fenceline.guarded g on g.relid = up.oid join pg_class k on k.oid = up.oid
          join pg_namespace m on m.oid = k.relnamespace
          -- Another table may have the number of one that was dropped.
          where parse_ident(g.name) = array[m.nspname, k.relname]::text[] or exists (select from pg_trigger t where t.tgrelid = g.relid and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00') limit 1) is not null then
        raise exception using errcode = '42501',
          message = format('%s is guarded: its guard would be gone', format('%I.%I', what.names[1], what.names[2])),
          hint = format('In one transaction: select fenceline.unguard(%L), this command, and fenceline.guard again.', format('%I.%I', what.names[1], what.names[2]));
      end if;
    end loop;
  else
    for what in select c.classid, c.objid, c.command_tag as tag,
        coalesce(t.tgrelid, r.ev_class, c.objid) as relid
      from pg_event_trigger_ddl_commands() c
        left join pg_trigger t on c.classid = 'pg_trigger'::regclass and t.oid = c.objid
        left join pg_rewrite r on c.classid = 'pg_rewrite'::regclass and r.oid = c.objid
      where c.classid in ('pg_class'::regclass, 'pg_trigger'::regclass, 'pg_rewrite'::regclass, 'pg_namespace'::regclass)
    loop
      root := (
        with recursive up as (
          select what.relid as oid union select i.inhparent from up join pg_inherits i on i.inhrelid = up.oid
        ) select g.relid from up join fenceline.guarded g on g.relid = up.oid join pg_class k on k.oid = up.oid
          join pg_namespace m on m.oid = k.relnamespace
          -- Another table may have the number of one that was dropped.
          where parse_ident(g.name) = array[m.nspname, k.relname]::text[] or exists (select from pg_trigger t where t.tgrelid = g.relid and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00') limit 1);
      -- Renamed, or moved to another schema, or its schema was renamed.
      select g.name into called
        from fenceline.guarded g join pg_class x on x.oid = g.relid join pg_namespace n on n.oid = x.relnamespace
        where case what.classid when 'pg_namespace'::regclass then n.oid = what.objid
            else g.relid = root end
          and parse_ident(g.name) <> array[n.nspname, x.relname]::text[] limit 1;
      if found then
        raise exception using errcode = '42501',
          message = format('%s is guarded: another table could take its name', called),
          hint = format('In one transaction: select fenceline.unguard(%L), this command, and fenceline.guard again.', called);
      end if;
      continue when what.classid = 'pg_namespace'::regclass;
      select (
        with recursive up as (
          select i.inhrelid as oid union select i.inhparent from up join pg_inherits i on i.inhrelid = up.oid
        ) select g.relid from up join fenceline.guarded g on g.relid = up.oid join pg_class k on k.oid = up.oid
          join pg_namespace m on m.oid = k.relnamespace
          -- Another table may have the number of one that was dropped.
          where parse_ident(g.name) = array[m.nspname, k.relname]::text[] or exists (select from pg_trigger t where t.tgrelid = g.relid and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00') limit 1)::regclass::text into called from pg_inherits i where what.relid in (i.inhparent, i.inhrelid)
        and (
        with recursive up as (
          select i.inhrelid as oid union select i.inhparent from up join pg_inherits i on i.inhrelid = up.oid
        ) select g.relid from up join fenceline.guarded g on g.relid = up.oid join pg_class k on k.oid = up.oid
          join pg_namespace m on m.oid = k.relnamespace
          -- Another table may have the number of one that was dropped.
          where parse_ident(g.name) = array[m.nspname, k.relname]::text[] or exists (select from pg_trigger t where t.tgrelid = g.relid and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00') limit 1) <> coalesce((
        with recursive up as (
          select i.inhparent as oid union select i.inhparent from up join pg_inherits i on i.inhrelid = up.oid
        ) select g.relid from up join fenceline.guarded g on g.relid = up.oid join pg_class k on k.oid = up.oid
          join pg_namespace m on m.oid = k.relnamespace
          -- Another table may have the number of one that was dropped.
          where parse_ident(g.name) = array[m.nspname, k.relname]::text[] or exists (select from pg_trigger t where t.tgrelid = g.relid and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00') limit 1), 0) limit 1;
      if found then
        raise exception using errcode = '42501',
          message = format('%s is guarded: what is written through another table would not be judged', called),
          hint = format('In one transaction: select fenceline.unguard(%L), this command, and fenceline.guard again.', called);
      end if;
      continue when root is null;
      if what.classid = 'pg_rewrite'::regclass then
        raise exception using errcode = '42501',
          message = format('%s is guarded: a rule would rewrite what is written', what.relid::regclass::text),
          hint = format('In one transaction: select fenceline.unguard(%L), this command, and fenceline.guard again.', what.relid::regclass::text);
      elsif exists (
        select from pg_trigger t join fenceline.guarded g on g.relid = root
        where t.tgrelid = what.relid
          -- Under another name it could be dropped unseen.
          and (t.tgname in ('fenceline_statement', 'fenceline_apply', 'fenceline_row')
            or t.tgfoid in ('fenceline.judge()'::regprocedure, 'fenceline.judge_row()'::regprocedure))
          and (t.tgname not in ('fenceline_statement', 'fenceline_apply', 'fenceline_row') or t.tgqual is not null or t.tgattr::text <> ''
            or t.tgfoid <> (case t.tgname when 'fenceline_statement' then 'fenceline.judge()' else 'fenceline.judge_row()' end)::regprocedure
            or t.tgargs <> convert_to(g.resource, getdatabaseencoding()) || '\x00'
            or t.tgtype <> case when t.tgname <> 'fenceline_statement' then 31
              when t.tgrelid <> root and exists (select from pg_class x where x.oid = root and x.relkind = 'p') then 32 else 60 end
            -- Between making a trigger and enabling it lies one command.
            or (what.tag = 'ALTER TABLE' and t.tgenabled <> case t.tgname when 'fenceline_apply' then 'R' else 'A' end))) then
        raise exception using errcode = '42501',
          message = format('%s is guarded: its guard would be weaker', what.relid::regclass::text),
          hint = format('In one transaction: select fenceline.unguard(%L), this command, and fenceline.guard again.', what.relid::regclass::text);
      elsif exists (
        select from pg_trigger t join fenceline.guarded g on g.relid = root
        where t.tgname = 'fenceline_statement' and t.tgtype = 32
          and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00'
          and not exists (select from pg_inherits i where i.inhrelid = t.tgrelid)) then
        raise exception using errcode = '42501',
          message = format('%s is guarded: a part of it would be detached', root::regclass::text),
          hint = format('In one transaction: select fenceline.unguard(%L), this command, and fenceline.guard again.', root::regclass::text);
      end if;
    end loop;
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
