-- Guards a table so that each row needs the token of the key in `key_column`. With null, one token covers the table.

create function fenceline.guard_keys(relation regclass, resource text, key_column name) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
begin
  perform fenceline.register($1, $2);
  perform fenceline.set_key_column($1, $3);
  perform fenceline.guard($1, $2);
end
$fn$
