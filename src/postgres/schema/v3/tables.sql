-- The ledger of external side effects. `src/core/effect.ts` defines the state transitions. The database enforces three
-- rules for every caller: a version is replaced at most once, a new intent or send requires the current token, and only
-- an administrator can reconcile an unknown outcome.

create table fenceline.effect (
  resource text collate "C" not null,
  name text collate "C" not null check (name ~ '^[^/[:cntrl:]]{1,128}$'),
  id text collate "C" not null check (id ~ '^[^[:cntrl:]]{1,255}$'),
  version bigint not null default 1,
  state text not null check (state in ('intended', 'sent', 'succeeded', 'rejected', 'unknown', 'compensated')),
  -- Digest, sends and decision; never what was sent.
  record jsonb not null,
  answer jsonb,
  -- Who sends writes at least this often.
  lease_ms integer not null check (lease_ms > 0),
  created timestamptz not null default now(),
  first_sent timestamptz,
  changed timestamptz not null default now(),
  answer_until timestamptz not null,
  primary key (resource, name, id)
) with (fillfactor = 70);
comment on table fenceline.effect is 'One row for each act on the outside world, kept for ever: its name must never act twice.';
create index effect_open on fenceline.effect (created) where state in ('intended', 'sent', 'unknown');
create index effect_created on fenceline.effect (created);
create index effect_answer on fenceline.effect (answer_until) where answer is not null;

create table fenceline.checkpoint (
  resource text collate "C" not null,
  name text collate "C" not null,
  value jsonb not null,
  -- Under which it was saved.
  token bigint not null,
  saved timestamptz not null default now(),
  primary key (resource, name)
) with (fillfactor = 50);
comment on table fenceline.checkpoint is 'How far the work for a resource has come: committed with the rows that it wrote.';

create table fenceline.history (
  resource text collate "C" not null,
  token bigint not null,
  -- As `fenceline history -o json` prints it.
  entry jsonb not null,
  primary key (resource, token)
);
comment on table fenceline.history is 'Who held a resource: one row for each grant, the last 10,000 of each resource.'
