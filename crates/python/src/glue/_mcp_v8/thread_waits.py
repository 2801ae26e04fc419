"""Makes the waits of `threading` and `queue` suspend the run, or fail if only another thread could end them.

Every such wait ends in `Condition.wait`. With real locks, it would spin until the run's time limit.
"""

import asyncio
from contextvars import ContextVar
from typing import Any

from pyodide.ffi import can_run_sync

from . import runs
from .operations import block

DEADLOCK_MESSAGE = (
    "this wait would never end, because the sandbox has no threads and a pool runs each call when it is submitted; "
    "fill the queue or set the event first, or use asyncio tasks with asyncio.Queue"
)
TIMEOUT_WARNING = (
    "A call in a pool timed out while it waited for a queue or an event. The sandbox has no threads, so the code that follows "
    "`submit` could not run meanwhile. Submit producers first, or use asyncio tasks with asyncio.Queue."
)

is_in_pool: ContextVar[bool] = ContextVar("is_in_pool", default=False)


class _Waiter:
    """Stands in for the lock that `Condition.wait` acquires twice and `notify` releases."""

    def __init__(self) -> None:
        self._is_locked = False
        self._released: asyncio.Future[None] | None = None

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if self._is_locked and blocking:
            self._wait(None if timeout < 0 else timeout)
        was_free = not self._is_locked
        self._is_locked = True
        return was_free

    def release(self) -> None:
        self._is_locked = False
        self._wake()

    def locked(self) -> bool:
        return self._is_locked

    def _wake(self) -> None:
        if self._released is not None and not self._released.done():
            self._released.set_result(None)

    def _wait(self, timeout_secs: float | None) -> None:
        state = runs.current
        has_other_work = bool(state.operations) or any(task is not asyncio.current_task() for task in state.tasks)
        if not can_run_sync() or (timeout_secs is None and not has_other_work):
            # A pool would keep the error in a future that nobody may read.
            if is_in_pool.get():
                state.warn_once(f"A call in a pool failed: {DEADLOCK_MESSAGE}.")
            raise RuntimeError(DEADLOCK_MESSAGE)
        self._released = asyncio.Future()
        timer = None if timeout_secs is None else asyncio.get_event_loop().call_later(timeout_secs, self._wake)
        try:
            block(self._released)
        finally:
            if timer is not None:
                timer.cancel()
        if self._is_locked and is_in_pool.get():
            state.warn_once(TIMEOUT_WARNING)


def patch_threading(module: Any) -> None:
    module._allocate_lock = _Waiter


def patch_queue(module: Any) -> None:
    """The C version of `SimpleQueue` waits on a lock of its own."""

    class SimpleQueue(module._PySimpleQueue):  # type: ignore[misc]
        __module__ = "queue"
        __qualname__ = "SimpleQueue"

        def get(self, block: bool = True, timeout: float | None = None) -> object:
            return super().get(block, timeout if block else None)

    module.SimpleQueue = SimpleQueue
