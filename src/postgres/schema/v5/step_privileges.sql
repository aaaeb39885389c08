revoke all on function fenceline.expire_steps from public;
grant execute on function fenceline.expire_steps(text, bigint, text, integer) to fenceline_worker
