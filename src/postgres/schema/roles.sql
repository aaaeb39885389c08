-- Creates the roles and lets the installing role act as the owner, including for later upgrades. Since PostgreSQL 16, a
-- role's creator gets ADMIN but neither INHERIT nor SET, so it grants itself both.

do $do$
declare
  modern boolean := current_setting('server_version_num')::integer >= 160000;
  whole text := case when modern then ' with inherit true, set true' else '' end;
  super boolean := (select r.rolsuper from pg_roles r where r.rolname = current_user);
  name text;
  statement text;
  due text[] := '{}';
  refused boolean := false;
begin
  foreach name in array array['fenceline_owner', 'fenceline_admin', 'fenceline_issuer', 'fenceline_worker', 'fenceline_reader', 'fenceline_prober'] loop
    if to_regrole(name) is null then
      due := array_append(due, format('create role %I nologin', name));
    end if;
  end loop;
  foreach name in array array['fenceline_owner', 'fenceline_admin'] loop
    if not super and (to_regrole(name) is null
      or not pg_has_role(current_user, to_regrole(name), case when modern then 'SET' else 'MEMBER' end)
      or modern and not pg_has_role(current_user, to_regrole(name), 'USAGE')) then
      due := array_append(due, format('grant %I to %I', name, current_user) || whole);
    end if;
  end loop;
  if to_regrole('fenceline_owner') is null or to_regrole('fenceline_prober') is null
    or not pg_has_role(to_regrole('fenceline_owner'), to_regrole('fenceline_prober'), 'USAGE') then
    due := array_append(due, 'grant fenceline_prober to fenceline_owner' || whole);
  end if;
  foreach statement in array due loop
    begin
      execute statement;
    exception
      when duplicate_object or unique_violation then null;
      when insufficient_privilege or undefined_object then refused := true;
    end;
  end loop;
  -- Creating the schema requires CREATE, which the database owner has by default.
  if to_regnamespace('fenceline') is null and not has_database_privilege(current_database(), 'CREATE') then
    due := array_append(due, format('grant create on database %I to %I', current_database(), current_user));
    refused := true;
  end if;
  -- The guard works without this role, so an upgrade does not need an administrator for it.
  if to_regrole('fenceline_migrator') is null then
    due := array_append(due, 'create role fenceline_migrator nologin');
    begin
      create role fenceline_migrator nologin;
    exception when duplicate_object or unique_violation or insufficient_privilege then null;
    end;
  end if;
  if refused then
    if modern then
      -- Allow granting these roles, as if the installer had created them with CREATEROLE.
      due := array_append(due, format('grant fenceline_worker, fenceline_issuer, fenceline_reader, fenceline_migrator to %I', current_user)
        || ' with admin true, inherit false, set false');
    end if;
    raise exception using errcode = 'FNC10', message = 'administrator_needed',
      detail = json_build_object('statements', due)::text,
      hint = 'An administrator has to run the statements in DETAIL once.';
  end if;
  -- Needed to terminate sessions that block an advance.
  if not pg_has_role('fenceline_owner', 'pg_signal_backend', 'USAGE') then
    begin
      grant pg_signal_backend to fenceline_owner;
    exception when insufficient_privilege then
      raise notice 'fenceline.evict cannot terminate blocking sessions until an administrator runs: grant pg_signal_backend to fenceline_owner';
    end;
  end if;
end
$do$
