"""The steps of a fenced transaction that all database integrations share."""

import logging
import time
from collections.abc import Awaitable, Callable, Generator, Sequence
from contextlib import suppress
from typing import Any

from fenceline import _LOSS_REASONS, Lock, LockError, LockLost, _find_sqlstate

MAX_REOPEN_SECONDS = 60

# A read-only transaction needs no token, and PostgreSQL would reject the guard's row lock in it.
_IF_WRITABLE = " where current_setting('transaction_read_only') = 'off'"
# The setting fenceline.entered lasts exactly as long as the guard's lock: a commit or a rollback discards both.
_RESULTS = ", set_config('fenceline.entered', 'on', true), current_setting('fenceline.warning', true)"
_ENTER = "select fenceline.enter({}, {})" + _RESULTS + _IF_WRITABLE
_ENTER_KEY = "select fenceline.enter_key({}, {}, {})" + _RESULTS + _IF_WRITABLE
_FIND_UNFENCED = "select 1" + _IF_WRITABLE + " and current_setting('fenceline.entered', true) is distinct from 'on'"

# This clears an error before the application uses the transaction. The error has reset the isolation level.
RESTART = "rollback and chain"

Values = tuple[str | int, ...]
Row = Sequence[Any] | None

# These run a statement, and return its first row.
Execute = Callable[[str, Values], Row]
AsyncExecute = Callable[[str, Values], Awaitable[Row]]

_warnings: dict[str, object] = {}


def _warn_once(message: str) -> None:
    """Logs, because a filter can turn warnings.warn() into an error. setdefault() is atomic."""
    call = object()
    if _warnings.setdefault(message, call) is call:
        logging.getLogger("fenceline").warning("%s", message)


def execute_on(cursor: Any) -> Execute:
    """Adapts a DB-API cursor whose rows are tuples."""

    def execute(sql: str, values: Values) -> Any:
        cursor.execute(sql, values)
        return cursor.fetchone() if cursor.description else None

    return execute


def has_guarantee(held: Lock, guarantee: str) -> bool:
    return any(one.get("guarantee") == guarantee for one in held._grant.get("locks", []))


def is_transactional(held: Lock) -> bool:
    """Whether the tables may lack a trigger, which would reject a write without a token."""
    return any(one.get("fencedTransactions") for one in held._grant.get("locks", []))


def _name_isolation(level: object) -> str | None:
    """Accepts psycopg's enum, psycopg2's number or asyncpg's string. None is the session's default."""
    name = str(getattr(level, "name", level)).lower().replace("_", " ")
    by_number = {"1": "read committed", "2": "repeatable read", "3": "serializable", "4": "read uncommitted"}
    return name if name in by_number.values() else by_number.get(name)


def _plan_entry(held: Lock, isolation: object) -> Generator[tuple[str, Values], Row, None]:
    """Yields statements with {} for each value. The caller sends each statement's row, or throws its error."""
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
                row = yield (_ENTER_KEY, (resource, one["key"], token)) if "key" in one else (_ENTER, (resource, token))
                if row and row[-1]:
                    _warn_once(row[-1])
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
                case "42501":
                    # Programs catch the driver's error, so it is not replaced.
                    _warn_once(
                        f"the database role may not present the tokens of {one['resource']} (42501): add it to "
                        "spec.boundary.postgresql.transactionRoles, or connect as a member of fenceline_worker"
                    )
                    raise
                case _:
                    raise
        yield RESTART, ()
        if level := _name_isolation(isolation):
            yield f"set transaction isolation level {level}", ()
        held._require_usable()


def enter(held: Lock, execute: Execute, isolation: object, placeholders: Sequence[str] = ("%s",) * 3) -> None:
    """Presents the tokens of `held` at the start of a transaction. `isolation` is the driver's isolation level."""
    plan = _plan_entry(held, isolation)
    with suppress(StopIteration):
        sql, values = next(plan)
        while True:
            try:
                row = execute(sql.format(*placeholders), values)
            except Exception as error:
                sql, values = plan.throw(error)
            else:
                sql, values = plan.send(row)


async def async_enter(
    held: Lock, execute: AsyncExecute, isolation: object, placeholders: Sequence[str] = ("%s",) * 3
) -> None:
    """Like enter(), for asyncio."""
    plan = _plan_entry(held, isolation)
    with suppress(StopIteration):
        sql, values = next(plan)
        while True:
            try:
                row = await execute(sql.format(*placeholders), values)
            except Exception as error:
                sql, values = plan.throw(error)
            else:
                sql, values = plan.send(row)


def prepare_commit(held: Lock, execute: Execute) -> None:
    """Raises if the lock has ended or the transaction is not fenced, so that the caller rolls back."""
    held._require_usable()
    _allow_commit(held, execute(_FIND_UNFENCED, ()) if is_transactional(held) else None)


async def async_prepare_commit(held: Lock, execute: AsyncExecute) -> None:
    """Like prepare_commit(), for asyncio."""
    held._require_usable()
    _allow_commit(held, await execute(_FIND_UNFENCED, ()) if is_transactional(held) else None)


def _allow_commit(held: Lock, unfenced: Row) -> None:
    held._record_commit()  # The application may have ended the transaction with its own commit.
    if unfenced:
        raise LockError(
            "unfenced_transaction",
            "the block ended its own transaction, so its later statements had no token: check what it stored, "
            "and replace its commit or rollback with a savepoint or another block",
        )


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
