"""Fenced transactions on a psycopg2 pool."""

from collections.abc import Iterator
from contextlib import contextmanager

from fenceline import Lock
from fenceline._transactions import enter, execute_on, prepare_commit, require_type
from psycopg2.extensions import cursor as Cursor
from psycopg2.pool import AbstractConnectionPool, SimpleConnectionPool, ThreadedConnectionPool


@contextmanager
def transaction(held: Lock, pool: ThreadedConnectionPool | SimpleConnectionPool) -> Iterator[Cursor]:
    """Runs the block in one transaction under the tokens of `held`. Raises LockLost and rolls back after a loss."""
    require_type(pool, AbstractConnectionPool)
    connection = pool.getconn()
    try:
        # The pool's cursor_factory may return other rows.
        with connection, connection.cursor() as cursor, Cursor(connection) as standard:
            enter(held, execute_on(standard), connection.isolation_level)
            yield cursor
            prepare_commit(held, execute_on(standard))
    finally:
        pool.putconn(connection)
