"""The steps of a fenced transaction that all database integrations share."""

import time
from collections.abc import Awaitable, Callable, Generator, Sequence
from contextlib import suppress
from typing import Any

from fenceline import _LOSS_REASONS, Lock, LockError, LockLost, _find_sqlstate

MAX_REOPEN_SECONDS = 60

# A read-only transaction needs no token, and PostgreSQL would reject the guard's row lock in it.
_IF_WRITABLE = " where current_setting('transaction_read_only') = 'off'"
_ENTER = "select fenceline.enter({}, {})" + _IF_WRITABLE
_ENTER_KEY = "select fenceline.enter_key({}, {}, {})" + _IF_WRITABLE

# This clears an error before the application uses the transaction. The error has reset the isolation level.
RESTART = "rollback and chain"

Values = tuple[str | int, ...]


def _name_isolation(level: object) -> str | None:
    """Accepts psycopg's enum, psycopg2's number or asyncpg's string. None is the session's default."""
    name = str(getattr(level, "name", level)).lower().replace("_", " ")
    by_number = {"1": "read committed", "2": "repeatable read", "3": "serializable", "4": "read uncommitted"}
    return name if name in by_number.values() else by_number.get(name)


def _plan_entry(held: Lock, isolation: object) -> Generator[tuple[str, Values], None, None]:
    """Yields statements with {} for each value. The caller throws a statement's error into the generator."""
    held._require_usable()
    held._translates_errors = True
    granted = held._grant.get("locks", [])
    # Behind a 0.1.0 coordinator, every lock has a gateway URL.
    locks = [one for one in granted if "gatewayUrl" not in one] or list(granted)
    deadline = time.monotonic() + MAX_REOPEN_SECONDS
    while True:
        try:
            for one in locks:
                resource, token = one["resource"], int(one["token"])
                yield (_ENTER_KEY, (resource, one["key"], token)) if "key" in one else (_ENTER, (resource, token))
            return
        except Exception as error:
            names = ", ".join(one["resource"] for one in granted)
            match _find_sqlstate(error):
                case str(sqlstate) if sqlstate in _LOSS_REASONS:
                    loss = LockLost("lost", _LOSS_REASONS[sqlstate])
                    loss.__cause__ = error  # Before another thread can copy it.
                    held._rejection, held.is_held = loss, False
                    raise loss from error
                case "FNC03" if len(locks) > 1:
                    locks.remove(one)  # Its boundary is elsewhere, so no table here needs its token.
                case "FNC03" | "3F000":
                    detail = f"this database has no guard for {names}: check the database URL, or run `fenceline init`"
                    raise LockError("not_guarded", detail) from error
                case "FNC07" if time.monotonic() < deadline:
                    yield RESTART, ()
                    yield "select pg_sleep(1)", ()  # Unlike a sleep in Python, this suits both threads and asyncio.
                case "FNC07":
                    detail = f"the guard of {names} is closed after a database restart or restore: run `fenceline why`"
                    raise LockError("boundary_closed", detail) from error
                case _:
                    raise
        yield RESTART, ()
        if level := _name_isolation(isolation):
            yield f"set transaction isolation level {level}", ()
        held._require_usable()


def enter(
    held: Lock, execute: Callable[[str, Values], object], isolation: object, placeholders: Sequence[str] = ("%s",) * 3
) -> None:
    """Presents the tokens of `held` at the start of a transaction. `isolation` is the driver's isolation level."""
    plan = _plan_entry(held, isolation)
    with suppress(StopIteration):
        sql, values = next(plan)
        while True:
            try:
                execute(sql.format(*placeholders), values)
            except Exception as error:
                sql, values = plan.throw(error)
            else:
                sql, values = next(plan)


async def async_enter(
    held: Lock,
    execute: Callable[[str, Values], Awaitable[object]],
    isolation: object,
    placeholders: Sequence[str] = ("%s",) * 3,
) -> None:
    """Like enter(), for asyncio."""
    plan = _plan_entry(held, isolation)
    with suppress(StopIteration):
        sql, values = next(plan)
        while True:
            try:
                await execute(sql.format(*placeholders), values)
            except Exception as error:
                sql, values = plan.throw(error)
            else:
                sql, values = next(plan)


def prepare_commit(held: Lock) -> None:
    """Raises if the lock has ended, so that the caller rolls back."""
    held._require_usable()
    held._record_commit()


def require_type(value: object, expected: type[Any]) -> None:
    if not isinstance(value, expected):
        raise TypeError(f"expected {expected.__module__}.{expected.__name__}, not {type(value).__name__}")


def require_fresh(held: Lock, instance: object, loaded_at: float | None) -> None:
    """Rejects an ORM object from before the grant, which would overwrite the previous holder's changes."""
    # The upper bound rejects cached objects whose time is from another machine's clock.
    if loaded_at is None or not held._granted_at <= loaded_at <= time.monotonic():
        raise LockError(
            "stale_object",
            f"cannot save a {type(instance).__name__} object that was loaded before the lock was granted: "
            "load or refresh it in the fenced transaction",
        )
