"""Fenced Django transactions."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from threading import local

from django.db import DEFAULT_DB_ALIAS, connections, transaction
from django.db.models import Model
from django.db.models.signals import post_init, pre_save
from django.dispatch import receiver
from fenceline import Lock, LockError
from fenceline._transactions import Row, Values, enter, execute_on, prepare_commit, require_fresh


class _OpenBlocks(local):
    """The thread's blocks and the rows that each has loaded. They detect stale objects, and never supply a token."""

    def __init__(self) -> None:
        self.by_alias: dict[str, tuple[Lock, set[tuple[str, str]]]] = {}


_blocks = _OpenBlocks()


@contextmanager
def atomic(held: Lock, using: str = DEFAULT_DB_ALIAS) -> Iterator[None]:
    """Runs the block in one transaction under the tokens of `held`. Raises LockLost and rolls back after a loss.

    Raises LockError inside another transaction, which could read before the grant and commit after the release.
    """

    def execute(sql: str, values: Values) -> Row:
        # Django allows no query in a block that it will roll back.
        if transaction.get_rollback(using):
            return None
        with connections[using].cursor() as cursor:
            return execute_on(cursor)(sql, values)

    if not transaction.get_autocommit(using):
        raise LockError(
            "open_transaction",
            f"the database {using!r} is already in a transaction: make this the outermost atomic block, "
            "and use non_atomic_requests with ATOMIC_REQUESTS and TransactionTestCase in tests",
        )
    with transaction.atomic(using):
        enter(held, execute, connections[using].connection.isolation_level)
        _blocks.by_alias[using] = held, set()
        try:
            yield
        finally:
            del _blocks.by_alias[using]
        prepare_commit(held, execute)


def _identify_row(instance: Model) -> tuple[str, str]:
    return instance._meta.db_table, str(instance.pk)


@receiver(post_init)
def _record_load(instance: Model, **_: object) -> None:
    vars(instance._state)["fenceline_loaded_at"] = time.monotonic()
    # refresh_from_db() sends no signal, but it loads a second object for the same row.
    for _held, rows in _blocks.by_alias.values():
        rows.add(_identify_row(instance))


@receiver(pre_save)
def _check_save(instance: Model, using: str, **_: object) -> None:
    if using not in _blocks.by_alias:
        return
    held, rows = _blocks.by_alias[using]
    if instance._state.adding or _identify_row(instance) in rows:
        _record_load(instance)
    require_fresh(held, instance, vars(instance._state).get("fenceline_loaded_at"))
