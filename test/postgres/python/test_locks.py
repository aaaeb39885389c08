import asyncio
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from threading import Event
from urllib.request import urlopen

import psycopg
import pytest
from drivers import credit
from fenceline import Lock, LockError, LockLost, async_lock, async_task, lock, task

FORKING_WORKER = """
import os, sys
from fenceline import lock
with lock("shop/accounts", sys.argv[1]) as held:
    if os.fork() == 0:
        sys.exit(held.check())
    status = os.wait()[1]
    if os.fork() == 0:
        print(status, flush=True)
    sys.stdin.read()
"""


def test_a_forked_child_neither_releases_nor_keeps_the_lock(key):
    command = [sys.executable, "-c", FORKING_WORKER, key]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as worker:
        assert worker.stdout.readline() == b"0\n"
        with pytest.raises(LockError, match="busy"), lock("shop/accounts", key, waitSeconds=0):
            pass
        worker.kill()
        with lock("shop/accounts", key, waitSeconds=60) as held:
            assert held.is_held


def test_a_lock_logs_the_missing_table_that_it_waits_for(key, caplog):
    held = Lock(f"shop/late-{key}")
    while f'"late_{key}" does not exist' not in caplog.text:
        assert not wait([held.granted], 0.05).done
    with psycopg.connect(os.environ["DIRECT_URL"], user="postgres") as connection:
        connection.execute(f"create table late_{key} (id int)")
    held.granted.result(60)
    assert held.is_held
    held.release()


def test_a_released_lock_is_unusable(key):
    with lock("shop/payments", key) as held:
        assert urlopen(held.gateway_url() + "/charges").read() == b"/charges"
    for method in held.check, held.extend, held.gateway_url:
        with pytest.raises(LockError, match="released"):
            method()


def test_a_program_without_integrations_keeps_the_drivers_error(fenceline_dev, key):
    with pytest.raises(psycopg.Error, match="stale_fencing_token") as rejection, lock("shop/accounts", key) as held:
        with psycopg.connect(os.environ["DIRECT_URL"], options=held.grant["connectionOptions"]) as connection:
            with fenceline_dev.take_over(held):
                pass
            connection.execute(credit(key, 1))
    assert held.may_have_committed and not isinstance(rejection.value, LockError)


def test_a_lock_without_a_block_can_be_checked_for_a_loss_after_its_release(key):
    held = Lock("shop/payments", key)
    held.granted.result()
    held.release()
    held.check()
    for method in held.extend, held.gateway_url:
        with pytest.raises(LockError, match="released"):
            method()


def test_an_async_lock_ends_while_the_default_executor_is_full(key):
    async def main():
        loop, done = asyncio.get_running_loop(), Event()
        loop.set_default_executor(ThreadPoolExecutor(1))
        blocker = loop.run_in_executor(None, done.wait, 60)
        with pytest.raises(LockLost, match="max_duration"):
            async with async_lock("shop/accounts", key) as held:
                await held.async_extend(1)
                await asyncio.Event().wait()
        done.set()
        return await blocker

    assert asyncio.run(main())


def test_a_loss_is_raised_even_if_the_cancelled_block_fails_in_its_cleanup(key):
    async def main():
        async with async_lock("shop/accounts", key) as held:
            await held.async_extend(1)
            try:
                await asyncio.Event().wait()
            finally:
                raise OSError("cleanup failed")

    with pytest.raises(LockLost, match="max_duration") as caught:
        asyncio.run(main())
    assert isinstance(caught.value.__cause__, OSError)


def test_a_task_resumes_from_its_checkpoint_and_succeeds_once(key):
    async def resume():
        async with async_task("shop/accounts", key, id=key) as attempt:
            await attempt.async_save_checkpoint({"row": 8})
            return attempt.checkpoint

    with pytest.raises(ValueError), task("shop/accounts", key, id=key, backoffSeconds=1) as attempt:
        assert attempt.checkpoint is None
        attempt.save_checkpoint({"row": 7})
        raise ValueError
    assert asyncio.run(resume()) == {"row": 7}
    with pytest.raises(LockError, match="already_done"):
        asyncio.run(resume())


def test_an_exception_counts_as_a_failed_attempt(key):
    with pytest.raises(ValueError), task("shop/accounts", key, id=key, maxAttempts=1):
        raise ValueError
    with pytest.raises(LockError, match="task_ended"), task("shop/accounts", key, id=key):
        pass


def test_a_superseded_attempt_cannot_complete(fenceline_dev, key):
    with pytest.raises(LockLost), task("shop/accounts", key, id=key) as old:
        fenceline_dev.expire(old)
        with task("shop/accounts", key, id=key):
            pass
