"""Fenced transactions on an asyncpg pool."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from asyncpg.pool import Pool, PoolConnectionProxy
from fenceline import Lock
from fenceline._transactions import Values, async_enter, async_prepare_commit, require_type


@asynccontextmanager
async def transaction(held: Lock, pool: Pool[Any], **options: Any) -> AsyncIterator[PoolConnectionProxy[Any]]:
    """Runs the block in one transaction under the tokens of `held`. Raises LockLost and rolls back after a loss.

    `options` are those of asyncpg's Connection.transaction(), such as `isolation`.
    """

    async def execute(sql: str, values: Values) -> Any:
        return await connection.fetchrow(sql, *values)

    require_type(pool, Pool)
    async with pool.acquire() as connection, connection.transaction(**options):
        await async_enter(held, execute, options.get("isolation"), ["$1", "$2", "$3"])
        yield connection
        await async_prepare_commit(held, execute)
