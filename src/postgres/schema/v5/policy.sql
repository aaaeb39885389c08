-- These settings are separate from the high-water mark, so that changing them neither waits for the holder nor causes
-- serialization failures in its transactions.

create table fenceline.policy (
  resource text collate "C" primary key references fenceline.mark (resource) on delete cascade,
  connection_tokens boolean not null default false,
  -- Empty: every role is fenced.
  roles text[] not null default '{}',
  -- The OIDs keep a renamed role fenced. They are ignored after a restore into another database.
  role_ids oid[] not null default '{}',
  role_ids_database text,
  enforcement text not null default 'Enforce' check (enforcement in ('Audit', 'Enforce')),
  -- Makes a change of enforcement, and no other change, conflict with FOR KEY SHARE in audit_write.
  unique (resource, enforcement)
);
comment on table fenceline.policy is 'Which roles need a token, how they present it, and whether it is enforced. No row: the defaults.';

-- No foreign key: checking it would lock the high-water mark.
create table fenceline.audit (
  resource text collate "C" not null,
  slot integer not null check (slot between 0 and 5119),
  role text not null,
  application text,
  relation text not null,
  code text not null,
  transactions bigint not null default 1,
  first_seen timestamptz not null default now(),
  last_seen timestamptz not null default now(),
  primary key (resource, slot)
) with (fillfactor = 50);
comment on table fenceline.audit is 'Committed writes that audit mode accepted and enforcement would have rejected.'
