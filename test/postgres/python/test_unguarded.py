"""Fenced transactions: the role `app` owns the table `entries`, which has no trigger."""

import os
import subprocess
import sys
from contextlib import suppress

import fenceline.psycopg2
import psycopg
import pytest
from django.db import connections
from django.db import transaction as django_transaction
from drivers import DRIVERS, open_blocking, open_psycopg
from fenceline import LockError, LockLost, lock, task
from fenceline.django import atomic
from fenceline.psycopg import transaction
from fenceline.sqlalchemy import fenced
from psycopg.rows import dict_row
from psycopg2.extras import RealDictCursor
from psycopg2.pool import SimpleConnectionPool
from psycopg_pool import ConnectionPool
from sqlalchemy import NullPool, create_engine, make_url, text

URL = os.environ["APP_URL"]

engine = create_engine(make_url(URL).set(drivername="postgresql+psycopg"), poolclass=NullPool)


@pytest.fixture(params=DRIVERS)
def begin(request):
    with open_blocking(request.param, URL) as begin:
        yield begin


@pytest.fixture
def add(key):
    return lambda item: f"insert into entries values ('{key}', '{item}')"


@pytest.fixture
def read_items(key):
    def read():
        with psycopg.connect(URL) as connection:
            return [item for (item,) in connection.execute("select item from entries where id = %s order by 1", [key])]

    return read


def test_rejects_a_transaction_that_begins_after_a_takeover(fenceline_dev, begin, key, add, read_items):
    others = [("shop/advisory", key)]
    with pytest.raises(LockLost), lock("shop/entries", key, additionalLocks=others) as old:
        assert old.grant["locks"][0]["guarantee"] == "Transactional"
        with fenceline_dev.take_over(old) as new:
            with begin(new) as execute:
                execute(add("new"))
            with begin(old) as execute:
                execute(add("old"))
    assert read_items() == ["new"]


def test_stays_fenced_after_a_rollback_to_its_first_savepoint(fenceline_dev, begin, key, add, read_items):
    with pytest.raises(LockLost), lock("shop/entries", key) as old, begin(old) as execute:
        execute("savepoint part")
        execute("rollback to part")
        execute(add("old"))
        with fenceline_dev.take_over(old):
            pass
    assert read_items() == []


def test_does_not_commit_a_transaction_that_replaced_the_fenced_one(fenceline_dev, begin, key, add, read_items):
    with suppress(LockLost), lock("shop/entries", key) as old:
        old.grant["locks"][0]["guarantee"] = "Advisory"  # As before the first probe.
        with pytest.raises(LockError, match="unfenced_transaction"), begin(old) as execute:
            execute("rollback and chain")
            with fenceline_dev.take_over(old):
                execute(add("old"))
    assert read_items() == []


def test_psycopg2_does_not_commit_after_the_block_rolls_back(key, add, read_items):
    pool = SimpleConnectionPool(1, 1, URL, cursor_factory=RealDictCursor)
    with lock("shop/entries", key) as held:
        with pytest.raises(LockError, match="unfenced"), fenceline.psycopg2.transaction(held, pool) as cursor:
            cursor.connection.rollback()
            cursor.execute(add("unfenced"))
        with fenceline.psycopg2.transaction(held, pool) as cursor:
            cursor.execute(add("fenced"))
    pool.closeall()
    assert read_items() == ["fenced"]


def test_psycopg_supports_nested_blocks_other_rows_and_read_only_transactions(key, add, read_items):
    with ConnectionPool(URL, min_size=1, kwargs={"row_factory": dict_row}) as pool, lock("shop/entries", key) as held:
        with transaction(held, pool) as cursor:
            with cursor.connection.transaction(force_rollback=True):
                cursor.execute(add("undone"))
            cursor.execute(add("kept"))
        with pool.connection() as connection:
            connection.read_only = True
        with transaction(held, pool) as cursor:
            assert cursor.execute("select 1 as one").fetchone() == {"one": 1}
    assert read_items() == ["kept"]


def test_django_supports_nested_blocks_and_set_rollback(key, add, read_items):
    with lock("shop/entries", key) as held, connections[URL].cursor() as cursor:
        with atomic(held, URL):
            with suppress(ZeroDivisionError), django_transaction.atomic(URL):
                cursor.execute(add("undone"))
                raise ZeroDivisionError
            cursor.execute(add("kept"))
        with atomic(held, URL):
            cursor.execute(add("dry run"))
            django_transaction.set_rollback(True, URL)
    connections[URL].close()
    assert read_items() == ["kept"]


@pytest.mark.parametrize(
    "execute",
    [
        lambda connection, sql: connection.exec_driver_sql(sql),
        lambda connection, sql: connection.connection.execute(sql),
    ],
    ids=["exec_driver_sql", "the driver's connection"],
)
@pytest.mark.parametrize("guarantee", ["Transactional", "Advisory"])
def test_sqlalchemy_fences_writes_through_the_driver(fenceline_dev, execute, guarantee, key, add, read_items):
    with pytest.raises(LockLost), lock("shop/entries", key) as old:
        old.grant["locks"][0]["guarantee"] = guarantee
        with fenced(old, engine).begin() as connection:
            execute(connection, add("first"))
        with fenceline_dev.take_over(old), fenced(old, engine).begin() as connection:
            execute(connection, add("old"))
    assert read_items() == ["first"]


def test_sqlalchemy_rejects_driver_statements_that_would_stay_unfenced(key, add, read_items):
    with lock("shop/entries", key) as held:
        view = fenced(held, engine)
        with view.execution_options(isolation_level="AUTOCOMMIT").connect() as connection:
            with pytest.raises(LockError, match="no_transaction"):
                connection.exec_driver_sql(add("autocommit"))
        with pytest.raises(LockError, match="unfenced_transaction"), view.begin() as connection:
            connection.exec_driver_sql("savepoint early")
            connection.execute(text("rollback to early"))
            connection.execute(text(add("after the savepoint")))
    assert read_items() == []


def test_sqlalchemy_commits_an_empty_transaction_under_several_locks(key):
    with lock("shop/entries", key, additionalLocks=[("shop/advisory", key)]) as held, fenced(held, engine).begin():
        pass


def test_sqlalchemy_does_not_commit_after_a_caught_rejection(fenceline_dev, key, add, read_items):
    with pytest.raises(LockLost), lock("shop/entries", key) as old, fenceline_dev.take_over(old):
        with fenced(old, engine).begin() as connection:
            connection.exec_driver_sql("savepoint early")
            with pytest.raises(LockLost), connection.begin_nested():
                pass
            connection.exec_driver_sql("rollback to early")
            connection.exec_driver_sql(add("old"))
    assert read_items() == []


def test_a_task_writes_and_saves_a_checkpoint(key, add, read_items):
    with open_psycopg(URL) as begin, task("shop/entries", key, id=key) as held:
        with begin(held) as execute:
            execute(add("done"))
        held.save_checkpoint(1)
    assert read_items() == ["done"]


def test_warns_once_on_stderr_for_an_exempt_role_even_if_warnings_are_errors(fenceline_dev):
    program = """
import os
from fenceline import lock
from fenceline.psycopg import transaction
from psycopg_pool import ConnectionPool

for _ in range(2):
    with ConnectionPool(os.environ["DIRECT_URL"], min_size=1) as pool, lock("shop/audits") as held:
        with transaction(held, pool):
            pass
"""
    result = subprocess.run([sys.executable, "-W", "error::UserWarning", "-c", program], capture_output=True, text=True)
    assert (result.returncode, result.stderr.count("role worker is exempt")) == (0, 1), result.stderr


def test_names_both_fixes_for_a_role_that_may_not_present_tokens(key, caplog):
    with open_psycopg(URL.replace("//app", "//visitor")) as begin, lock("shop/entries", key) as held:
        with pytest.raises(psycopg.errors.InsufficientPrivilege), begin(held):
            pass
    assert "transactionRoles, or connect as a member of fenceline_worker" in caplog.text
