-- The table of two-writers.yaml. Its owner is a NOLOGIN role, so workers cannot disable the guard.
create role shop nologin;
create role worker login password 'worker';
create role issuer login password 'issuer';
create table orders (id int primary key, written_by text, token bigint, times int);
insert into orders values (1, 'nobody', 0, 0);
alter table orders owner to shop;
grant select, update on orders to worker;
