-- Limits a transaction role to the resources that list it. `scope` is a resource, or one of its keys.
--
-- The EXECUTE privilege on this function marks the roles whose other privileges came from `grant_transaction_roles`.
-- Every other caller has its privileges from a Fenceline role, a manual grant or its own SECURITY DEFINER function, and is
-- not limited.

create function fenceline.check_access(scope text, is_read boolean) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $fn$
declare
  -- current_user is the owner of the calling function.
  caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
  wanted text collate "C";
begin
  if not has_function_privilege(caller, 'fenceline.check_access(text, boolean)'::regprocedure, 'EXECUTE') then
    return;
  end if;
  wanted := split_part(scope, '/', 1) || '/' || split_part(scope, '/', 2);
  perform from fenceline.transaction_role t
    where t.resource = wanted and pg_has_role(caller, to_regrole(quote_ident(t.role))::oid, 'USAGE');
  if found then
    return;
  end if;
  perform from unnest('{fenceline_worker}'::name[]
      || case when is_read then '{fenceline_reader, fenceline_issuer, fenceline_admin}'::name[] end) unlimited
    where pg_has_role(caller, unlimited, 'USAGE');
  -- The owner, and a role that was granted all functions of the schema, can execute this one without being limited.
  if not found and not has_function_privilege(caller, 'fenceline.audits_tokens(text)', 'EXECUTE') then
    -- Clients that hold several locks skip those whose boundary is elsewhere, which they recognize by this error.
    if not is_read and not exists (select from fenceline.mark k where k.resource = wanted) then
      perform fenceline.unknown(wanted, null);
    end if;
    raise insufficient_privilege using
      message = format('role %I is not a transaction role of %s', caller, coalesce(wanted, 'every resource')),
      hint = 'Correct the name of the resource, or add the role to its transactionRoles. If it has guarded tables, use a member of fenceline_worker.';
  end if;
end
$fn$
