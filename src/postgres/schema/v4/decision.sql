-- A table of its own, so that the upgrade neither locks nor scans a large ledger.

create table fenceline.decision (
  resource text collate "C" not null,
  name text collate "C" not null,
  id text collate "C" not null,
  -- The version of the effect that the decision produced.
  version bigint not null,
  decision jsonb not null,
  -- True once the controller has fetched it to emit a Kubernetes event.
  reported boolean not null default false,
  primary key (resource, name, id, version)
);
comment on table fenceline.decision is 'One row for each reconciliation of a side effect with an unknown outcome.';
create index decision_unreported on fenceline.decision (resource) where not reported;
revoke all on fenceline.decision from public
