-- Returns the ID of the newest other effect with the same resource, name and request digest, or null. Effects that were
-- not executed are ignored, because they would hide an earlier one that was.
--
-- An index on the digest would prevent HOT updates of the ledger, so the search is bounded instead: every effect of
-- this name while there are at most 500, and otherwise the ledger's newest 2,000.

create or replace function fenceline.same_request(resource text, name text, id text, digest text) returns text
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_variable
declare
  examined integer;
  found_id text;
begin
  perform fenceline.check_access($1, true);
  select count(*), (array_agg(e.id order by e.created desc)
      filter (where e.id <> $3 and e.state in ('sent', 'unknown', 'succeeded')
        and coalesce(e.record ->> 'sortedDigest', e.record ->> 'digest') = $4))[1]
    into examined, found_id
    from (select n.id, n.state, n.created, n.record from fenceline.effect n
      where n.resource = $1 collate "C" and n.name = $2 collate "C" order by n.id limit 501) e;
  if examined <= 500 then
    return found_id;
  end if;
  return coalesce((select e.id
    from (select n.resource, n.name, n.id, n.state, n.created, n.record from fenceline.effect n order by n.created desc limit 2000) e
    where e.resource = $1 and e.name = $2 and e.id <> $3 and e.state in ('sent', 'unknown', 'succeeded')
      and coalesce(e.record ->> 'sortedDigest', e.record ->> 'digest') = $4
    order by e.created desc limit 1), found_id);
end
$fn$
