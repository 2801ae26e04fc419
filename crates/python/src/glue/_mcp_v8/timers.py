"""Gives Pyodide's event loop timers that are durable and can be cancelled.

Its own timers cannot be cleared, so the unused timeout of `asyncio.wait_for` would keep a run alive. They also end
after 25 days, and do not notice that a durable program was cancelled.
"""

import asyncio
import contextvars
from collections.abc import Callable
from typing import Any

from . import origins, runs
from .operations import Operation

# The longest wait that the worker accepts. A longer timer never fires.
DELAY_SECONDS_MAX = 3650 * 86400
# The callback that `asyncio.sleep` schedules, with its future as the first argument.
END_SLEEP = vars(asyncio.futures)["_set_result_unless_cancelled"]

# The waiting timers of `call_at`, by their deadline.
_timers_at: dict[float, dict[Operation, None]] = {}


class Timer(asyncio.TimerHandle):
    signals_received = 0
    _operation: Operation | None = None

    def start(self, delay: float, sleeper: asyncio.Future[object] | None) -> None:
        def end(operation: asyncio.Future[object]) -> None:
            self._operation = None
            if not operation.cancelled():
                self._expire()
            elif sleeper is not None:
                sleeper.cancel("The task is cancelled")

        if delay <= 0:
            self._expire()
        elif not delay > DELAY_SECONDS_MAX:
            self._operation = Operation("timer" if sleeper is None else "asyncioSleep", float(delay) * 1000)
            self._operation.add_done_callback(end)

    def share_deadline(self) -> None:
        """The worker ends one timer at a time. In asyncio, all with the same deadline fire before the tasks that they wake."""
        if self._operation is None:
            return
        deadline = self.when()
        peers = _timers_at.setdefault(deadline, {})

        def forget(operation: Operation) -> None:
            del peers[operation]
            if not peers and _timers_at.get(deadline) is peers:
                del _timers_at[deadline]

        peers[self._operation] = None
        self._operation.add_done_callback(forget)

    def cancel(self) -> None:
        if self._operation is not None:
            self._operation.cancel()
        super().cancel()

    def _expire(self) -> None:
        state = runs.current
        for operation in _timers_at.pop(self.when(), ()):
            # The timers of earlier runs, and those that a cancellation has aborted, never fire.
            if operation in state.operations and (state.cancellation is None or operation not in state.cancellation.aborted_operations):
                operation.end_early()
        self._fire(None)

    def _fire(self, signals_seen: int | None) -> None:
        # A task that has received a signal must wake first. A timeout that cancelled it now would lose the signal.
        if signals_seen != Timer.signals_received:
            asyncio.get_event_loop().call_soon(self._fire, Timer.signals_received)
        elif not self.cancelled():
            self._run()


def install() -> None:
    loop_type: Any = type(asyncio.get_event_loop())
    original_create_task = loop_type.create_task

    def call_later(
        loop: asyncio.AbstractEventLoop,
        delay: float,
        callback: Callable[..., object],
        *args: Any,
        context: contextvars.Context | None = None,
    ) -> Any:
        timer = Timer(loop.time() + delay, callback, args, loop, origins.keep_origin(context))
        timer.start(delay, args[0] if callback is END_SLEEP else None)
        return timer

    def call_at(
        loop: asyncio.AbstractEventLoop,
        when: float,
        callback: Callable[..., object],
        *args: Any,
        context: contextvars.Context | None = None,
    ) -> Any:
        timer = Timer(when, callback, args, loop, origins.keep_origin(context))
        timer.start(when - loop.time(), None)
        timer.share_deadline()
        return timer

    def create_task(loop: asyncio.AbstractEventLoop, coro: object, **options: object) -> Any:
        # Operations stand in for coroutines, as in `asyncio.create_task(tools.x())`, and have already started.
        if not isinstance(coro, Operation):
            return original_create_task(loop, coro, **options)
        task = original_create_task(loop, _result_of(coro), **options)
        task.add_done_callback(lambda _: coro.cancel())
        return task

    loop_type.call_later = call_later
    loop_type.call_at = call_at
    loop_type.create_task = create_task


async def _result_of(operation: Operation) -> object:
    return await operation
