-- Returns the second key of a resource's gate. Resources whose names have the same hash used to share a gate, so an
-- advance of one terminated the other's holder. A gate stays at the hash unless that is taken, because earlier
-- controllers find a blocked advance by the hash. Key 0 serializes installations.
--
-- ALTER TABLE waits for every transaction that has entered, so no gate changes while a writer relies on it.

alter table fenceline.mark alter column gate drop expression;

create function fenceline.gate(resource text) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  key integer := (select k.gate from fenceline.mark k where k.resource = $1);
  collisions integer := 0;
begin
  if key is null then
    key := hashtext($1);
    while key = 0 or exists (select from fenceline.mark k where k.gate = key) loop
      collisions := collisions + 1;
      key := hashtext($1 || ' ' || collisions);
    end loop;
  end if;
  return key;
end
$fn$;

-- No resource name contains a space, so this selects an unused key.
update fenceline.mark k set gate = fenceline.gate(k.resource || ' ')
  where k.gate = 0 or exists (select from fenceline.mark o where o.gate = k.gate and o.id < k.id);
alter table fenceline.mark add unique (gate)
