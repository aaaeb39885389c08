-- A writer reads and locks one row of key_mark and nothing else, so holders of different keys never contend.

alter table fenceline.guarded add column key_column name;

create table fenceline.key_mark (
  resource text collate "C" not null,
  key text collate "C" not null check (octet_length(key) between 1 and 256),
  granted bigint not null check (granted > 0),
  attempt text not null,
  -- The database identity under which the mark is valid.
  home text collate "C" not null,
  -- Second key of the advisory lock. It is unique, unlike a hash, so an advance never evicts another key's holder.
  gate integer not null unique default uuid_hash(gen_random_uuid()),
  secret uuid not null default gen_random_uuid(),
  -- A transaction that entered has its ID and this text in the setting fenceline.keys.
  claim text not null generated always as
    (':' || hashtextextended(resource || '/' || key, 0)::text || ':' || granted::text || ':' || secret::text || ',') stored,
  primary key (resource, key)
) with (fillfactor = 70);
comment on table fenceline.key_mark is 'The high-water mark of each live key. A key without a row accepts no write.';

create table fenceline.key_floor (
  resource text collate "C" primary key references fenceline.mark (resource) on delete cascade,
  floor bigint not null default 0 check (floor >= 0),
  -- Null until the first opening. Separate from mark.home, which a controller that predates keys can reopen.
  home text collate "C"
) with (fillfactor = 50);
comment on table fenceline.key_floor is 'At least the highest removed key mark. A new key mark must be above it.'
