"""Passes the cancellation of a durable program to its code, as `asyncio.run` does with an interrupt.

The worker aborts every operation. If their futures were simply cancelled, a `TaskGroup` or `asyncio.wait` would take
them for finished, and the code after it would run. So they stay pending while the top-level code is cancelled, and
asyncio passes that on to whatever the code awaits. The rest is cancelled once the clean-up has nothing else to wait for.
"""

import asyncio
from dataclasses import dataclass
from typing import Any

import _mcp_v8_core

from . import runs

MESSAGE = "The task is cancelled"


@dataclass(eq=False)
class BlockingCall:
    """Synchronous code that waits for a future. `Task.cancel` does not reach it."""

    future: asyncio.Future[Any]
    task: asyncio.Task[Any] | None
    # The future was already done when the cancellation came, so the call itself must raise.
    must_raise: bool = False


class Cancellation:
    def __init__(self, state: runs.Run) -> None:
        self._state = state
        self.aborted_operations = dict(state.operations)
        self._blocking_calls = list(state.blocking_calls)
        # The tasks that may not have been cancelled yet, oldest first, with their earlier requests to cancel.
        self._earlier_requests = {task: task.cancelling() for task in state.tasks}
        self._interrupted_tasks: set[asyncio.Task[Any]] = set()
        self._is_complete = False

    def has_reached(self, task: asyncio.Task[Any]) -> bool:
        """Whether the task is cleaning up, which another `cancel` would interrupt."""
        return task in self._interrupted_tasks or task.cancelling() > self._earlier_requests.get(task, 0)

    def start(self) -> None:
        # A script holds back all other code, so the top level could not react.
        if self._state.script_switches:
            self._cancel_rest()
        else:
            self._interrupt_blocking_calls()
        self.watch()

    def watch(self) -> None:
        """Continues once the ready callbacks have run."""
        if not self._is_complete:
            _mcp_v8_core.when_idle()

    def advance(self) -> None:
        if self._is_complete:
            return
        if self._interrupt_blocking_calls():
            self.watch()
        elif all(operation.done() or operation in self.aborted_operations for operation in self._state.operations):
            self._cancel_rest()

    def _interrupt_blocking_calls(self) -> bool:
        """Interrupts the calls of the top level and of the cancelled tasks. Returns whether there were any."""
        count = len(self._blocking_calls)
        # A call may wait for a task that is blocked in turn, as with `asyncio.run`.
        while due := [call for call in self._blocking_calls if call.task is None or self.has_reached(call.task)]:
            self._blocking_calls = [call for call in self._blocking_calls if call not in due]
            for call in due:
                self._interrupt(call)
        return len(self._blocking_calls) < count

    def _interrupt(self, call: BlockingCall) -> None:
        if call not in self._state.blocking_calls:
            return
        if call.task is not None:
            self._interrupted_tasks.add(call.task)
            # The request would otherwise be delivered again, at the first `await` of the clean-up.
            while call.task.uncancel():
                pass
        call.must_raise = not call.future.cancel(MESSAGE)

    def _cancel_rest(self) -> None:
        """No task runs before all are cancelled, so none can take the end of another for success."""
        self._is_complete = True
        for task in self._earlier_requests:
            if not self.has_reached(task):
                task.cancel(MESSAGE)
        self._interrupt_blocking_calls()
        for operation in self.aborted_operations:
            operation.cancel(MESSAGE)


def cancel() -> None:
    """Starts the cancellation of the current run."""
    state = runs.current
    if state.is_active:
        state.cancellation = Cancellation(state)
        state.cancellation.start()


def advance_cancellation() -> None:
    state = runs.current
    if state.is_active and state.cancellation is not None:
        state.cancellation.advance()
