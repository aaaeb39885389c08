-- Sets the key column of a registered table, or removes it if null. Call `guard` afterwards, in the same transaction.

create function fenceline.set_key_column(relation regclass, key_column name) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
begin
  perform fenceline.may_manage(g.resource) from fenceline.guarded g where g.relid = $1;
  perform fenceline.check_key_column($1, $2);
  update fenceline.guarded g set key_column = $2 where g.relid = $1 and g.key_column is distinct from $2;
end
$fn$
