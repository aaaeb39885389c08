# Generated from clients/python.
"""Fenceline locks and tasks, for threads and asyncio.

This module imports only the standard library, so that it also works as a copied `fenceline.py`.
"""

import asyncio
import json
import logging
import os
import socket
import time
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import asynccontextmanager, closing, contextmanager, suppress
from contextvars import ContextVar
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse
from threading import RLock, Thread
from typing import Any
from urllib.parse import urlsplit
from uuid import UUID

READ_TIMEOUT: float = 20  # A running agent sends a line at least every 15 seconds.
_RELEASE_TIMEOUT = 30
_DATABASE_LIBRARIES = ("psycopg", "asyncpg", "sqlalchemy.exc", "django.db.utils")
_LOSS_REASONS = {"FNC01": "superseded", "FNC04": "token_never_issued"}

# The locks of the Celery tasks that enclose the caller. They only record commits, and never supply a token.
_retried_locks: ContextVar[tuple["Lock", ...]] = ContextVar("retried_locks", default=())

Key = str | int | UUID


class LockError(Exception):
    """The arguments are a code, such as "busy", "lost" or "unreachable", and a description."""

    @property
    def code(self) -> str:
        return str(self.args[0])


class LockLost(LockError):
    """The lease has ended, or a successor has taken over. The arguments are "lost" and the reason."""


# A lock lasts until every process has closed its socket, so a forked child must not keep a copy.
_sockets: set[socket.socket] = set()
_sockets_mutex = RLock()


def _close_inherited_sockets() -> None:
    while _sockets:
        os.close(_sockets.pop().detach())
    _sockets_mutex.release()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_sockets_mutex.acquire, after_in_parent=_sockets_mutex.release, after_in_child=_close_inherited_sockets
    )


def _send(url: str, body: object) -> socket.socket:
    """Sends a POST, or a GET if `body` is None. Unlike urllib, http.client ignores proxy settings."""
    method, content = ("GET", None) if body is None else ("POST", json.dumps(body))
    headers = {"Fenceline-Client": "python", "Fenceline-Progress": "true", "Content-Type": "application/json"}
    with closing(HTTPConnection(urlsplit(url).netloc, timeout=READ_TIMEOUT)) as connection:
        connection.request(method, urlsplit(url).path, content, headers)
        stream: socket.socket = connection.sock.dup()
    return stream


def _create_future() -> Future[Any]:
    future: Future[Any] = Future()
    future.set_running_or_notify_cancel()  # A cancelled asyncio task must not cancel it.
    return future


async def _run_in_thread(function: Callable[..., object], *args: object) -> None:
    """Uses a new thread, because the application can keep asyncio's executor full."""
    future = _create_future()

    def run() -> None:
        try:
            future.set_result(function(*args))
        except Exception as error:
            future.set_exception(error)

    Thread(target=run, daemon=True).start()
    await asyncio.wrap_future(future)


def _find_sqlstate(error: BaseException | None) -> str | None:
    """Searches below the wrappers of SQLAlchemy and Django."""
    if error is None:
        return None
    return getattr(error, "sqlstate", None) or getattr(error, "pgcode", None) or _find_sqlstate(error.__cause__)


def _parse_problem(problem: Mapping[str, Any]) -> LockError:
    code, detail = problem.get("code", "unreachable"), problem.get("detail", "no response")
    return LockLost("lost", detail) if code in ("lost", "stale_fencing_token") else LockError(code, detail)


def _format_lock(resource: str, key: Key | None) -> dict[str, str]:
    if key is None:
        return {"resource": resource}
    return {"resource": resource, "key": str(key) if isinstance(key, int | UUID) else key}


class Lock:
    """One acquisition, whose tokens never change. A thread reads its response, which stays open while it is held.

    `options` are members of the agent's lock request, such as `waitSeconds` and `maxSeconds`.
    """

    def __init__(
        self,
        resource: str,
        key: Key | None = None,
        *,
        additionalLocks: Sequence[tuple[str, Key | None]] = (),
        **options: Any,
    ) -> None:
        self.granted: Future[None] = _create_future()
        self.ended: Future[dict[str, Any]] = _create_future()
        self.is_held = False  # Also False while renewals are failing. Start no unguarded work then.
        self.may_have_committed = False  # If True, repeating the job can repeat a write.
        self._grant: dict[str, Any] = {}
        self._granted_at = 0.0
        self._rejection: LockLost | None = None  # Its cause is the database's error.
        self._enclosing = _retried_locks.get()
        # Programs from 0.2.0 catch the driver's errors, and may retry a job that has committed on any LockError.
        self._translates_errors = False
        self._has_block = self._is_released = self._is_completed = self._has_failed_check = False
        self._pid = os.getpid()
        locks = [_format_lock(*one) for one in [(resource, key), *additionalLocks]]
        try:
            url = os.environ["FENCELINE_LOCKS_URL"]
        except KeyError as error:
            error.add_note("Annotate the pod with fenceline.dev/on-demand, or export the URL from `fenceline dev`.")
            raise
        try:
            with _sockets_mutex:
                self._socket = _send(url, {"locks": locks, **options})
                _sockets.add(self._socket)
        except OSError as error:
            raise LockError("unreachable", str(error)) from error
        Thread(target=self._read, daemon=True).start()

    @property
    def grant(self) -> dict[str, Any]:
        """The agent's grant, with the tokens and `connectionOptions`."""
        self._record_commit()  # The package cannot observe writes that use the tokens directly.
        return self._grant

    @grant.setter
    def grant(self, grant: dict[str, Any]) -> None:
        self._grant = grant

    def gateway_url(self, resource: str | None = None) -> str:
        """Returns the base URL for a provider SDK. `resource` selects one of several Gateway locks."""
        self._require_usable()
        urls: list[str] = [
            one["gatewayUrl"]
            for one in self.grant["locks"]
            if "gatewayUrl" in one and resource in (None, one["resource"], one["resource"].partition("/")[2])
        ]
        if len(urls) != 1:
            raise LockError("no_gateway", f"{len(urls)} Gateway locks match: lock a Gateway resource and pass its name")
        return urls[0]

    def check(self) -> None:
        """Raises LockLost after a loss, and LockError after the block. Call it between the steps of long work."""
        # Without a block, release() followed by check() is the way to learn whether the lock lasted.
        if self._has_block or not self._is_released or self._find_loss():
            self._require_usable()

    def _record_commit(self) -> None:
        for held in self, *self._enclosing:
            held.may_have_committed = True

    def _require_usable(self) -> None:
        if loss := self._find_loss():
            self._has_failed_check = True
            raise loss
        if self._is_released or (self._grant and self.ended.done()):
            raise LockError("released", "the lock was used after its release: finish the work inside the lock's block")
        if self._is_inherited():
            # The thread that reads the state does not exist in a forked child.
            _, problem = self._request("check", None)
            if problem.get("code") not in (None, "not_held"):
                raise LockLost("lost", problem["detail"])

    def extend(self, maxSeconds: int | None = None) -> None:
        """Restarts the maximum duration, by default with its last value. Raises like check()."""
        self._call("extend", {"maxSeconds": maxSeconds})

    async def async_extend(self, maxSeconds: int | None = None) -> None:
        """Like extend(), for asyncio."""
        await _run_in_thread(self.extend, maxSeconds)

    def release(self) -> None:
        """Releases the lock, or ends the wait for it. In a forked child, the parent keeps the lock."""
        self._is_released, self.is_held = True, False
        if self._is_inherited():
            return
        try:
            if self._grant and not self.ended.done():
                with suppress(OSError), _send(self._grant["url"] + "/release", {}):
                    wait([self.ended], _RELEASE_TIMEOUT)
        finally:
            with suppress(OSError), _sockets_mutex:
                self._socket.shutdown(socket.SHUT_RDWR)
        wait([self.ended])

    def _is_inherited(self) -> bool:
        return os.getpid() != self._pid

    def _read(self) -> None:
        line: dict[str, Any] = {}
        with suppress(OSError, HTTPException, ValueError), HTTPResponse(self._socket) as response:
            self._socket.settimeout(None)  # The wait for a grant has no regular lines.
            response.begin()
            for line in map(json.loads, response):
                self.is_held = line.get("state") == "held" and not (self._rejection or self._is_released)
                if line.get("state") == "waiting":
                    logging.getLogger("fenceline").warning("%s", line["message"])
                elif line.get("state") == "held" and not self._grant:
                    self._socket.settimeout(READ_TIMEOUT)
                    self._grant, self._granted_at = line, time.monotonic()
                    self.granted.set_result(None)
        self.is_held = False
        with _sockets_mutex, self._socket, suppress(OSError):
            _sockets.discard(self._socket)
            self._socket.shutdown(socket.SHUT_RDWR)
        if not self._grant:
            self.granted.set_exception(_parse_problem(line))
        self.ended.set_result(line)

    def _request(self, route: str, body: object) -> tuple[int, dict[str, Any]]:
        try:
            with _send(f"{self._grant['url']}/{route}", body) as stream, HTTPResponse(stream) as response:
                response.begin()
                return response.status, json.loads(response.read() or "{}")
        except (OSError, HTTPException) as error:
            return HTTPStatus.SERVICE_UNAVAILABLE, {"code": "unreachable", "detail": str(error)}

    def _call(self, route: str, body: object) -> None:
        """Repeats the request during an outage for as long as the lock lasts. Every route is safe to repeat."""
        while True:
            self._require_usable()
            status, response = self._request(route, body)
            if status == HTTPStatus.OK:
                return
            if status not in (HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.TOO_MANY_REQUESTS):
                raise _parse_problem(response)
            wait([self.ended], 1)

    def _find_loss(self) -> LockLost | None:
        if self._rejection:
            # Each thread gets its own exception, and a framework may raise any of them.
            loss = LockLost(*self._rejection.args)
            loss.__cause__ = self._rejection.__cause__
            return loss
        if self._grant and self.ended.done() and self.ended.result().get("state") != "released":
            return LockLost("lost", self.ended.result().get("reason", "the connection closed or timed out"))
        return None

    def _translate(self, error: BaseException) -> LockLost | None:
        """Returns the loss that caused `error`, if any. The application's own errors are never translated."""
        if isinstance(error, LockLost):
            return error
        if not self._translates_errors:
            return None
        if isinstance(error, ExceptionGroup):
            losses = [self._translate(one) for one in error.exceptions]
            return LockLost(*losses[0].args) if losses[0] and all(losses) else None
        if not type(error).__module__.startswith(_DATABASE_LIBRARIES):
            return None
        sqlstate = _find_sqlstate(error)
        if sqlstate in _LOSS_REASONS:
            return LockLost("lost", _LOSS_REASONS[sqlstate])
        # A database restart also terminates sessions, so the agent must confirm the loss.
        return self._find_loss() if sqlstate is None or sqlstate.startswith(("08", "57P")) else None

    @contextmanager
    def _reporting_loss(self) -> Iterator[None]:
        """Surrounds the release too, because it can be the first request to discover a takeover."""
        self._has_block = True
        try:
            yield
        except Exception as error:
            if (loss := self._translate(error)) and loss is not error:
                raise loss from error
            raise
        if (loss := self._find_loss()) and not self._is_completed:
            raise loss

    @contextmanager
    def _hold(self) -> Iterator[None]:
        with self._reporting_loss():
            try:
                self.granted.result()
                yield
            finally:
                self.release()

    @asynccontextmanager
    async def _async_hold(self) -> AsyncIterator[None]:
        with self._reporting_loss():
            try:
                await asyncio.wrap_future(self.granted)
                yield
            finally:
                self._is_released = True
                await _run_in_thread(self.release)

    @asynccontextmanager
    async def _cancelling_on_loss(self) -> AsyncIterator[None]:
        def cancel(_: object) -> None:
            if is_inside and self._find_loss():
                block.reschedule(0)

        try:
            async with asyncio.timeout(None) as block:
                is_inside = True
                asyncio.wrap_future(self.ended).add_done_callback(cancel)
                try:
                    yield
                finally:
                    is_inside = False
        except Exception as error:
            # Cleanup after the cancellation can raise its own error, as the MCP client's does.
            if (block.expired() or isinstance(error, TimeoutError)) and (loss := self._find_loss()):
                raise loss from error
            raise


class Task(Lock):
    """A lock with one attempt at a FencedTask."""

    def __init__(self, resource: str, key: Key | None = None, *, id: str, **options: Any) -> None:
        names = options.keys() & {"maxAttempts", "backoffSeconds", "ttlSecondsAfterFinished"}
        definition = {"id": id} | {name: options.pop(name) for name in names}
        super().__init__(resource, key, task=definition, **options)
        self._translates_errors = True

    @property
    def checkpoint(self) -> Any:
        """The last checkpoint of the earlier attempts, or None."""
        return self._grant["task"].get("checkpoint")

    def save_checkpoint(self, value: object) -> None:
        """Returns when `value` is stored: JSON other than null, up to 16 KiB. Raises LockError otherwise."""
        self._call("checkpoint", {"value": value})

    async def async_save_checkpoint(self, value: object) -> None:
        """Like save_checkpoint(), for asyncio."""
        await _run_in_thread(self.save_checkpoint, value)

    def _complete(self) -> None:
        if not self._is_inherited():
            self._call("complete", {})
            self._is_completed = True

    def _fail(self, error: Exception) -> None:
        if not self._is_inherited() and not self._translate(error):
            with suppress(LockError):  # The caller raises the application's error.
                self._call("fail", {"reason": type(error).__name__})


@contextmanager
def lock(resource: str, key: Key | None = None, **options: Any) -> Iterator[Lock]:
    """Holds a lock during the block. Raises LockError if it is not granted, and LockLost if it was lost."""
    held = Lock(resource, key, **options)
    with held._hold():
        yield held


@asynccontextmanager
async def async_lock(resource: str, key: Key | None = None, **options: Any) -> AsyncIterator[Lock]:
    """Like lock(), and a loss cancels the block. Cancelling the caller ends the wait or releases the lock."""
    held = Lock(resource, key, **options)
    async with held._async_hold(), held._cancelling_on_loss():
        yield held


@contextmanager
def task(resource: str, key: Key | None = None, *, id: str, **options: Any) -> Iterator[Task]:
    """Like lock(), for one attempt at the task `id`. The block's end completes it, and an exception fails the attempt.

    Raises LockError with the code "already_done" if the task has succeeded before.
    """
    held = Task(resource, key, id=id, **options)
    with held._hold():
        try:
            yield held
        except Exception as error:
            held._fail(error)
            raise
        held._complete()


@asynccontextmanager
async def async_task(resource: str, key: Key | None = None, *, id: str, **options: Any) -> AsyncIterator[Task]:
    """Like task(), and a loss cancels the block. A cancelled attempt does not count as a failure."""
    held = Task(resource, key, id=id, **options)
    async with held._async_hold():
        try:
            async with held._cancelling_on_loss():
                yield held
        except Exception as error:
            await _run_in_thread(held._fail, error)
            raise
        await _run_in_thread(held._complete)
