"""Fenced transactions on a psycopg 3 pool.

They yield a cursor, which closes with the block. Work that kept the connection could write in its next transaction,
under a successor's token.
"""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any

from fenceline import Lock
from fenceline._transactions import (
    Row,
    Values,
    async_enter,
    async_prepare_commit,
    enter,
    execute_on,
    prepare_commit,
    require_type,
)
from psycopg import AsyncCursor, Cursor
from psycopg.rows import tuple_row
from psycopg_pool import AsyncConnectionPool, ConnectionPool


@contextmanager
def transaction(held: Lock, pool: ConnectionPool[Any]) -> Iterator[Cursor[Any]]:
    """Runs the block in one transaction under the tokens of `held`. Raises LockLost and rolls back after a loss."""
    require_type(pool, ConnectionPool)
    with pool.connection() as connection, connection.transaction(), connection.cursor() as cursor:
        # The pool's cursor_factory may use other placeholders, and its row_factory other rows.
        with Cursor(connection, row_factory=tuple_row) as standard:
            enter(held, execute_on(standard), connection.isolation_level)
            yield cursor
            prepare_commit(held, execute_on(standard))


@asynccontextmanager
async def async_transaction(held: Lock, pool: AsyncConnectionPool[Any]) -> AsyncIterator[AsyncCursor[Any]]:
    """Like transaction(), for asyncio."""

    async def execute(sql: str, values: Values) -> Row:
        async with AsyncCursor(connection, row_factory=tuple_row) as standard:
            await standard.execute(sql, values)
            return await standard.fetchone() if standard.description else None

    require_type(pool, AsyncConnectionPool)
    async with pool.connection() as connection, connection.transaction(), connection.cursor() as cursor:
        await async_enter(held, execute, connection.isolation_level)
        yield cursor
        await async_prepare_commit(held, execute)
