"""Fenced SQLAlchemy 2 engines, for threads and asyncio."""

import time
from typing import TYPE_CHECKING, Any, TypeVar
from weakref import WeakSet

from fenceline import Lock, LockError
from fenceline._transactions import (
    RESTART,
    Row,
    Values,
    enter,
    has_guarantee,
    is_transactional,
    prepare_commit,
    require_fresh,
    require_type,
)
from sqlalchemy import Connection, Engine, RootTransaction, event, text
from sqlalchemy.orm import InstanceState, Mapper

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine  # Requires greenlet.

_Engine = TypeVar("_Engine", Engine, "AsyncEngine")
_HAS_WRITTEN = "select pg_current_xact_id_if_assigned() is not null"


def _execute(connection: Connection, sql: str, values: Values) -> Row:
    with connection.execute(text(sql), dict(zip("abc", values, strict=False))) as result:
        return result.first() if result.returns_rows else None


def _reject_autocommit(connection: Connection) -> None:
    if getattr(connection.connection.dbapi_connection, "autocommit", False):
        raise LockError("no_transaction", "a token lasts for one transaction: use an engine without AUTOCOMMIT")


def fenced(held: Lock, engine: _Engine) -> _Engine:
    """Returns an engine on the same pool whose transactions run under the tokens of `held`. Use it for one job.

    After a loss, beginning or committing a transaction raises LockLost.
    """
    require_type(getattr(engine, "sync_engine", engine), Engine)
    view = engine.execution_options(fenceline_lock=held)
    target = getattr(view, "sync_engine", view)
    entered: WeakSet[RootTransaction] = WeakSet()
    used_before_entry: WeakSet[RootTransaction] = WeakSet()

    # exec_driver_sql() does not trigger "before_execute".
    @event.listens_for(target, "before_cursor_execute")
    def record_use(connection: Connection, *_: object) -> None:
        if (transaction := connection.get_transaction()) and transaction not in entered:
            if is_transactional(held):
                _reject_autocommit(connection)
            used_before_entry.add(transaction)

    # After an error in "begin", later commits silently do nothing. After a cancellation in "before_cursor_execute",
    # the pool can receive an open transaction.
    @event.listens_for(target, "before_execute")
    def enter_once(connection: Connection, *_: object) -> None:
        def execute(sql: str, values: Values) -> Row:
            if sql == RESTART and connection.get_transaction() in used_before_entry:
                detail = "cannot present the tokens again after exec_driver_sql(): use execute(text(...)) instead"
                raise LockError("open_transaction", detail)
            return _execute(connection, sql, values)

        transaction = connection.get_transaction() or connection.begin()
        if transaction in entered:
            return
        _reject_autocommit(connection)
        driver = connection.connection.dbapi_connection
        # SQLAlchemy keeps asyncpg's isolation level in its adapter, and psycopg's in the adapted connection.
        adapted = connection.connection.driver_connection
        isolation = getattr(adapted, "isolation_level", getattr(driver, "isolation_level", None))
        entered.add(transaction)  # The statements of enter() trigger this listener too.
        try:
            enter(held, execute, isolation, [":a", ":b", ":c"])
        except BaseException:
            entered.discard(transaction)
            raise

    @event.listens_for(target, "commit")
    @event.listens_for(target, "prepare_twophase")
    def check_commit(connection: Connection, *_: object) -> None:
        def execute(sql: str, values: Values) -> Row:
            return _execute(connection, sql, values) if connection.get_transaction() in entered else None

        # A 0.3.0 agent reports a resource with fenced transactions only as Advisory.
        may_lack_triggers = is_transactional(held) or not has_guarantee(held, "Fenced")
        try:
            # No event precedes a write on the driver's cursor. A token that is still current also covers that write.
            if may_lack_triggers and connection.get_transaction() not in entered:
                held._require_usable()
                if connection.exec_driver_sql(_HAS_WRITTEN).scalar():
                    enter_once(connection)
            prepare_commit(held, execute)
        except BaseException:
            # SQLAlchemy assumes that a failed commit has ended the transaction, and would not roll it back.
            connection.invalidate()
            raise

    return view


@event.listens_for(Mapper, "load", raw=True)
@event.listens_for(Mapper, "refresh", raw=True)
def _record_load(state: InstanceState[Any], *_: object) -> None:
    state.info["fenceline_loaded_at"] = time.monotonic()


@event.listens_for(Mapper, "after_insert", raw=True)
def _record_insert(_mapper: object, _connection: object, state: InstanceState[Any]) -> None:
    _record_load(state)


@event.listens_for(Mapper, "before_update", raw=True)
def _check_update(_mapper: object, connection: Connection, state: InstanceState[Any]) -> None:
    held = connection.get_execution_options().get("fenceline_lock")
    if held and state.session and state.session.is_modified(state.object, include_collections=False):
        require_fresh(held, state.object, state.info.get("fenceline_loaded_at"))
