import asyncio
import os
from contextlib import ExitStack
from itertools import count
from urllib.request import urlopen

import psycopg
import pytest
from drivers import ASYNC_DRIVERS, DRIVERS, create_pool, credit, open_blocking, open_psycopg, open_sqlalchemy
from fenceline import LockError, LockLost, async_lock, lock
from fenceline.psycopg import transaction

DIRECT_URL = os.environ["DIRECT_URL"]


@pytest.fixture(params=DRIVERS)
def begin(request, url):
    with open_blocking(request.param, url) as begin:
        yield begin


def write(begin, held, sql):
    with begin(held) as execute:
        execute(sql)


def test_rejects_a_paused_job_while_its_successor_uses_the_pool(fenceline_dev, begin, key, read_balance):
    with pytest.raises(LockLost), lock("shop/accounts", key) as old:
        write(begin, old, credit(key, 1))
        with fenceline_dev.take_over(old) as new:
            write(begin, new, credit(key, 10))
            with pytest.raises(LockLost) as rejection:
                write(begin, old, credit(key, 100))
            assert "stale_fencing_token" in str(rejection.value.__cause__)
            with pytest.raises(LockLost) as later:
                write(begin, old, credit(key, 100))
            assert later.value.__cause__ is rejection.value.__cause__
            write(begin, new, credit(key, 10))
    assert read_balance() == 21


def test_reports_a_terminated_transaction_as_a_loss(fenceline_dev, begin, key, read_balance):
    with pytest.raises(LockLost) as loss, lock("shop/accounts", key) as old, begin(old) as execute:
        execute(credit(key, 1))
        with fenceline_dev.take_over(old):
            pass
        execute(credit(key, 1))
    assert loss.value.__cause__ and not old.may_have_committed
    with lock("shop/accounts", key) as new:
        write(begin, new, credit(key, 10))
    assert read_balance() == 10


def test_rolls_back_if_the_lock_ends_before_the_commit(begin, key, read_balance):
    with lock("shop/accounts", key) as held, pytest.raises(LockError, match="released"), begin(held) as execute:
        execute(credit(key, 1))
        held.release()
    with pytest.raises(LockError, match="released"):
        write(begin, held, credit(key, 1))
    with lock("shop/accounts", key) as held:
        write(begin, held, credit(key, 10))
    assert read_balance() == 10


def test_presents_only_the_locks_that_this_database_guards(begin, key, read_balance):
    others = [("shop/advisory", key), ("shop/payments", key), ("shop/reports", None), ("shop/accounts", "ë'%s:a{}")]
    with lock("shop/accounts", key, additionalLocks=others) as held, begin(held) as execute:
        execute(credit(key, 1))
        execute("insert into reports values ('daily')")
    assert read_balance() == 1
    with lock("shop/advisory", key) as held, pytest.raises(LockError, match="no guard for shop/advisory"):
        write(begin, held, "select 1")


def test_a_token_that_the_database_never_issued_is_a_loss(key):
    with open_psycopg(DIRECT_URL) as begin:
        with pytest.raises(LockLost, match="token_never_issued"), lock("shop/accounts", key) as held:
            held.grant["locks"][0]["token"] = str(2**62)
            write(begin, held, credit(key, 1))


def test_leaves_no_token_or_usable_cursor_after_a_transaction(url, key):
    with create_pool(url, 1) as pool, lock("shop/accounts", key) as held:
        with transaction(held, pool) as kept:
            kept.execute(credit(key, 1))
        with transaction(held, pool), pytest.raises(psycopg.InterfaceError):
            kept.execute(credit(key, 1))
        with pool.connection() as connection, pytest.raises(psycopg.Error, match="missing_fencing_token"):
            connection.execute(credit(key, 1))


@pytest.mark.parametrize("driver", ASYNC_DRIVERS)
def test_cancellation_at_any_await_leaves_no_open_transaction(driver, url, key):
    class CancelAt:
        def __init__(self, position, coroutine):
            self.position, self.coroutine = position, coroutine

        def __await__(self):
            try:
                awaited = self.coroutine.send(None)
                for position in count():
                    if position == self.position:
                        asyncio.current_task().cancel()
                    try:
                        yield awaited
                    except BaseException as error:
                        awaited = self.coroutine.throw(error)
                    else:
                        awaited = self.coroutine.send(None)
            except StopIteration:
                return

    async def job(begin):
        async with async_lock("shop/accounts", key) as held, begin(held) as execute:
            await execute("select pg_sleep(0.01)")
            await execute(credit(key, 1))

    async def main(observer):
        query = "select from pg_stat_activity where usename = 'worker' and state like 'idle in transaction%'"
        async with driver(url) as begin, asyncio.timeout(120):
            for position in count():
                await job(begin)
                task = asyncio.ensure_future(CancelAt(position, job(begin)))
                await asyncio.wait([task])
                while observer.execute(query).rowcount:  # noqa: ASYNC110
                    await asyncio.sleep(0.02)
                if not task.cancelling():
                    task.result()
                    return position
                assert task.cancelled(), task.exception()

    with psycopg.connect(DIRECT_URL, autocommit=True) as observer:
        assert asyncio.run(main(observer)) >= 3


def test_the_holder_continues_after_a_database_crash_and_its_predecessor_does_not(fenceline_dev, key, read_balance):
    with ExitStack() as stack, pytest.raises(LockLost), lock("shop/accounts", key) as old:
        pools = [stack.enter_context(driver(DIRECT_URL)) for driver in (open_sqlalchemy, open_psycopg)]
        with fenceline_dev.take_over(old) as new:
            for begin in pools:
                write(begin, new, credit(key, 1))
            # The crash is no loss, so the driver's error passes through the lock's block.
            with pytest.raises(psycopg.OperationalError), lock("shop/reports") as other, pools[1](other) as execute:
                urlopen(os.environ["CRASH_URL"]).close()
                execute("select 1")
            for begin in pools:
                write(begin, new, credit(key, 10))
            write(pools[0], old, credit(key, 100))
    assert read_balance() == 22
