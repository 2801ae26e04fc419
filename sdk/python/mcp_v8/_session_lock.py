"""Orders the work that one process does in a session.

A task releases the server's lock at its first call with side effects. If another run then moves the session, the
session does not get the task's variables and files.
"""

import asyncio
import contextlib
import os
import threading
import weakref
from collections.abc import AsyncIterator

import anyio

from ._cancellation import Cancellation
from ._modes import Async, Sync

# Waiters poll, because they may be on different event loops, and nothing announces that a loop has ended.
POLL_SECS = 0.01


class _Ticket:
    """A coroutine's place in the queue."""

    def __init__(self) -> None:
        self.cancellation = Cancellation()
        self._thread = threading.current_thread()
        self._loop: asyncio.AbstractEventLoop | None = None
        # Trio has no such loop, and never leaves a task unfinished.
        with contextlib.suppress(RuntimeError):
            self._loop = asyncio.get_running_loop()

    def is_abandoned(self) -> bool:
        """Whether the coroutine cannot continue while the current thread waits for it."""
        if self._loop is None or self._loop.is_running():
            return False
        return self._loop.is_closed() or self._thread is threading.current_thread() or not self._thread.is_alive()


class SessionLock:
    def __init__(self) -> None:
        self.threads = threading.RLock()
        self._queue: list[_Ticket] = []
        # The framework's step in which code has paused. The other tool calls of that step must not move the session.
        self.paused_step: str | None = None

    @contextlib.asynccontextmanager
    async def hold(self, mode: Sync | Async) -> AsyncIterator[None]:
        if isinstance(mode, Async):
            ticket = _Ticket()
            self._queue.append(ticket)
            try:
                await self._wait_for_turn(ticket)
                with ticket.cancellation.scope():
                    yield
            finally:
                self._remove(ticket)
        else:
            with self.threads:
                yield

    async def _wait_for_turn(self, ticket: _Ticket) -> None:
        while not ticket.cancellation.is_requested:
            if (first := self._queue[0]) is ticket:
                return
            if first.is_abandoned():
                # Its run would keep the server's lock until it timed out. RuntimeError means that its client is closed.
                with contextlib.suppress(RuntimeError):
                    await first.cancellation.request()
                self._remove(first)
            else:
                await anyio.sleep(POLL_SECS)
        raise asyncio.CancelledError

    def _remove(self, ticket: _Ticket) -> None:
        with contextlib.suppress(ValueError):
            self._queue.remove(ticket)


_locks: weakref.WeakValueDictionary[tuple[int, str], SessionLock] = weakref.WeakValueDictionary()
_registration = threading.Lock()


def session_lock(session_id: str) -> SessionLock:
    """Returns the lock that all of this process's handles to a session share."""
    with _registration:
        return _locks.setdefault((os.getpid(), session_id), SessionLock())
