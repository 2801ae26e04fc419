"""Makes the waits of `threading` and `queue` suspend the run, or fail if only another thread could end them.

Every such wait ends in `Condition.wait` or in a lock of the user's code. With real locks, it would spin until the run's time limit.
"""

import _thread
import asyncio
import math
import sys
from contextvars import ContextVar
from functools import wraps
from typing import Any, NoReturn

from pyodide.ffi import can_run_sync

from . import abandonment, runs
from .callers import is_user_code
from .operations import block

DEADLOCK_MESSAGE = (
    "this wait would never end, because the sandbox has no threads and a pool runs each call when it is submitted; "
    "fill the queue, set the event or release the lock first, or use asyncio tasks with asyncio.Queue"
)
TIMEOUT_WARNING = (
    "A call in a pool timed out while it waited for a queue, an event or a lock. The sandbox has no threads, so the code that "
    "follows `submit` could not run meanwhile. Submit producers first, or use asyncio tasks with asyncio.Queue."
)
POOL_TIMEOUTS_QUIET_MAX = 3

is_in_pool: ContextVar[bool] = ContextVar("is_in_pool", default=False)


class _LockType(type):
    def __instancecheck__(cls, instance: object) -> bool:
        return type(instance) in (cls, _thread.LockType)


class _SuspendingLock:
    def __init__(self) -> None:
        self._is_locked = False
        self._waiters: dict[asyncio.Future[None], None] = {}

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if timeout != -1 and not blocking:
            raise ValueError("can't specify a timeout for a non-blocking call")
        if timeout != -1 and timeout < 0:
            raise ValueError("timeout value must be a non-negative number")
        if self._is_locked and blocking and timeout != 0:
            self._wait(None if timeout == -1 else timeout)
        was_free = not self._is_locked
        self._is_locked = True
        return was_free

    def release(self) -> None:
        if not self._is_locked:
            raise RuntimeError("release unlocked lock")
        self._is_locked = False
        self._wake_first()

    def locked(self) -> bool:
        return self._is_locked

    def __enter__(self) -> bool:
        return self.acquire()

    def __exit__(self, *_details: object) -> None:
        self.release()

    def __reduce__(self) -> NoReturn:
        raise TypeError("cannot pickle '_thread.lock' object")

    def _wake_first(self) -> None:
        if self._waiters:
            _wake(next(iter(self._waiters)))

    def _wait(self, timeout_secs: float | None) -> None:
        state = runs.current
        has_other_work = bool(state.operations) or any(task is not asyncio.current_task() for task in state.tasks)
        if not can_run_sync() or (timeout_secs is None and not has_other_work):
            # A pool would keep the error in a future that nobody may read.
            if is_in_pool.get():
                state.warn_once(f"A call in a pool failed: {DEADLOCK_MESSAGE}.")
            raise RuntimeError(DEADLOCK_MESSAGE)
        loop = asyncio.get_event_loop()
        deadline = math.inf if timeout_secs is None else loop.time() + timeout_secs
        # Other code can take the lock before a waiter has woken.
        while self._is_locked and loop.time() < deadline:
            self._suspend(loop, deadline)
        if self._is_locked and is_in_pool.get():
            _warn_of_timeout(state)

    def _suspend(self, loop: asyncio.AbstractEventLoop, deadline: float) -> None:
        woken: asyncio.Future[None] = asyncio.Future()
        self._waiters[woken] = None
        timer = None if deadline == math.inf else loop.call_later(deadline - loop.time(), _wake, woken)
        try:
            block(woken)
        finally:
            del self._waiters[woken]
            if timer is not None:
                timer.cancel()
            # This waiter may have been cancelled, and must not keep its turn.
            if not self._is_locked:
                self._wake_first()


class Lock(_SuspendingLock, metaclass=_LockType):
    """`threading.Lock`. Libraries keep the faster lock of the C library."""

    def __new__(cls) -> Any:
        return super().__new__(cls) if is_user_code(sys._getframe().f_back) else _thread.allocate_lock()


class _ReentrantLock(_SuspendingLock):
    """All code has the same thread id, so a real one would not keep two calls of `run_in_executor` apart."""

    _owner: object = None
    _depth = 0

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if not self._is_owned() and not super().acquire(blocking, timeout):
            return False
        self._owner = _current_thread()
        self._depth += 1
        return True

    def release(self) -> None:
        if not self._is_owned():
            raise RuntimeError("cannot release un-acquired lock")
        self._depth -= 1
        if self._depth == 0:
            super().release()

    # `Condition` uses these three.
    def _is_owned(self) -> bool:
        return self._depth > 0 and self._owner is _current_thread()

    def _release_save(self) -> int:
        depth, self._depth = self._depth, 1
        self.release()
        return depth

    def _acquire_restore(self, depth: int) -> None:
        self.acquire()
        self._depth = depth


def _current_thread() -> object:
    """A task of `run_in_executor` stands for a thread, and None for the main one."""
    task = asyncio.current_task()
    return task if task in abandonment.executor_results else None


def _wake(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)


def _warn_of_timeout(state: runs.Run) -> None:
    # A call that retries forever uses up the run's time. Such a run keeps its output, but not its warnings.
    state.pool_timeout_count += 1
    if state.pool_timeout_count == POOL_TIMEOUTS_QUIET_MAX:
        print(TIMEOUT_WARNING, file=sys.stderr, flush=True)
    state.warn_once(TIMEOUT_WARNING)


def patch_threading(module: Any) -> None:
    original = module.RLock

    @wraps(original)
    def create_reentrant_lock(*args: object, **options: object) -> object:
        caller = sys._getframe(1)
        # `Condition()` creates its own lock.
        creator = caller.f_back if caller.f_globals is vars(module) else caller
        return _ReentrantLock() if is_user_code(creator) else original(*args, **options)

    # `Condition.wait` acquires a lock from `_allocate_lock` twice, and `notify` releases it.
    vars(module).update(_allocate_lock=_SuspendingLock, Lock=Lock, RLock=create_reentrant_lock)


def patch_queue(module: Any) -> None:
    """The C version of `SimpleQueue` waits on a lock of its own."""

    class SimpleQueue(module._PySimpleQueue):  # type: ignore[misc]
        __module__ = "queue"
        __qualname__ = "SimpleQueue"

        def get(self, block: bool = True, timeout: float | None = None) -> object:
            return super().get(block, timeout if block else None)

    module.SimpleQueue = SimpleQueue
