-- Roles are stored by name, so that a dump can be restored on a server where they have other OIDs. A renamed role is
-- therefore denied until it is listed again. There is no foreign key, because checking it would lock the high-water mark.

create table fenceline.transaction_role (
  resource text collate "C" not null,
  role text collate "C" not null,
  primary key (resource, role)
);
comment on table fenceline.transaction_role is 'The roles that may present the tokens of a resource without fenceline_worker.'
