import asyncio

import pytest
from drivers import create_pool
from fenceline import LockLost, async_lock, lock
from fenceline.langgraph import async_checkpointer, checkpointer
from graphs import build_graph
from psycopg_pool import AsyncConnectionPool

MESSAGES = ["one", "two", "reply", "three", "reply"]


def test_rejects_a_paused_run_after_a_successor_on_the_same_pool(fenceline_dev, url, key):
    def pause(_):
        with fenceline_dev.take_over(old) as new:
            build_graph(checkpointer(new, pool), key).invoke(["two"])
        return ["stale"]

    with create_pool(url, 1) as pool:
        with pytest.raises(LockLost) as loss, lock("shop/threads", key) as old:
            build_graph(checkpointer(old, pool), key, pause).invoke(["one"], durability="sync")
        # LangGraph writes from several threads, and raises the error of any of them.
        assert "stale_fencing_token" in str(loss.value.__cause__)
        with lock("shop/threads", key) as held:
            assert build_graph(checkpointer(held, pool), key).invoke(["three"]) == MESSAGES


def test_rejects_a_paused_async_run_after_a_successor_on_the_same_pool(fenceline_dev, url, key):
    async def main():
        async def pause(_):
            with fenceline_dev.take_over(old) as new:
                await build_graph(async_checkpointer(new, pool), key).ainvoke(["two"])
            return ["stale"]

        async with create_pool(url, 1, AsyncConnectionPool) as pool:
            with pytest.raises(LockLost):
                async with async_lock("shop/threads", key) as old:
                    await build_graph(async_checkpointer(old, pool), key, pause).ainvoke(["one"], durability="sync")
            async with async_lock("shop/threads", key) as held:
                return await build_graph(async_checkpointer(held, pool), key).ainvoke(["three"])

    assert asyncio.run(main()) == MESSAGES
