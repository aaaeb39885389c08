-- Transfers the schema and its objects to `fenceline_owner` during installation, regardless of which role restored
-- them. ddlguard.sql then transfers some back to the installing role. Only that role or a superuser changes such an
-- installation later.
--
-- The setting `fenceline.ddl_guard` tells ddlguard.sql what this transaction found before it dropped the DDL guard.

do $do$
declare
  super boolean := (select r.rolsuper from pg_roles r where r.rolname = current_user);
  holder record;
  what text;
  kept regclass[];
begin
  -- Any role could create a schema with such a function, but the members of fenceline_owner are trusted already.
  select r.rolname, r.rolsuper or pg_has_role(r.oid, 'fenceline_owner', 'USAGE') and exists (select from pg_proc p
      where p.pronamespace = n.oid and p.proname = 'doorkeeper' and p.proowner = r.oid) as is_installer
    into holder from pg_namespace n join pg_roles r on r.oid = n.nspowner where n.nspname = 'fenceline';
  -- The function outlasts event triggers that were dropped for a major upgrade, or that a restore skipped.
  perform set_config('fenceline.ddl_guard', case
    when holder.rolname is null then 'new'
    when exists (select from pg_event_trigger e where e.evtname in ('fenceline_ddl', 'fenceline_drop', 'fenceline_rewrite')) then 'existing'
    when exists (select from pg_proc p where p.pronamespace = to_regnamespace('fenceline')::oid and p.proname = 'doorkeeper') then 'optional'
    else 'absent' end, true);
  if holder.rolname is null then
    create schema fenceline authorization fenceline_owner;
    return;
  end if;
  if holder.rolname not in ('fenceline_owner', current_user) and not (super and holder.is_installer) then
    if holder.is_installer and has_schema_privilege('fenceline_owner', 'fenceline', 'CREATE') then
      return;
    end if;
    raise exception using errcode = '42P06', message = format('the schema fenceline belongs to %I', holder.rolname),
      hint = 'The schema owner could modify the guard: rename it or drop it first, or install as that role if it restored it.';
  end if;
  -- Changing a table's owner blocks its readers, so the DDL guard's tables stay with the role that gets them back.
  kept := array(select c.oid from pg_class c join pg_roles r on r.oid = c.relowner
    where c.relnamespace = 'fenceline'::regnamespace and c.relname in ('guarded', 'policy')
      and (r.rolsuper or r.rolname = current_user and exists (select from pg_event_trigger e where e.evtname = 'fenceline_ddl')));
  drop event trigger if exists fenceline_ddl;
  drop event trigger if exists fenceline_drop;
  drop event trigger if exists fenceline_rewrite;
  drop function if exists fenceline.doorkeeper();
  alter schema fenceline owner to fenceline_owner;
  for what in
    select format('grant select, insert, update, delete on %s to fenceline_owner;
      grant select on %1$s to fenceline_admin, fenceline_issuer, fenceline_reader', k) from unnest(kept) k
    union all
    select format('alter %s %s owner to fenceline_owner', case c.relkind when 'S' then 'sequence' else 'table' end, c.oid::regclass)
      from pg_class c where c.relnamespace = 'fenceline'::regnamespace and c.relkind in ('r', 'S') and c.oid <> all (kept)
        -- An owned sequence follows its table. In PostgreSQL 14, a table with generated columns depends on itself.
        and c.relowner <> 'fenceline_owner'::regrole and not exists (select from pg_depend d where d.classid = 'pg_class'::regclass and d.objid = c.oid
        and d.refclassid = 'pg_class'::regclass and d.refobjid <> c.oid and d.deptype in ('a', 'i'))
    union all
    select format('alter function %s owner to fenceline_owner', p.oid::regprocedure)
      from pg_proc p where p.pronamespace = 'fenceline'::regnamespace
        and p.proowner not in ('fenceline_owner'::regrole, 'fenceline_prober'::regrole)
  loop
    execute what;
  end loop;
end
$do$
