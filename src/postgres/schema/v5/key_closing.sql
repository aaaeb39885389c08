-- Returns the closing id of a resource's keys, or null while they are open.

create function fenceline.key_closing(m fenceline.mark) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  home text := (select f.home from fenceline.key_floor f where f.resource = m.resource);
  here text := fenceline.identity();
begin
  return case when m.issuer is null or home is null then 'unissued' when home <> here or m.home <> here then here end;
end
$fn$
