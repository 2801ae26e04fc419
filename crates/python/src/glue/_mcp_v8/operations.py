"""Futures for the asynchronous operations of operations.js, and waiting for them in synchronous code."""

import asyncio
import json
from collections.abc import Callable
from contextvars import Context, ContextVar, copy_context
from itertools import islice
from typing import Any, NamedTuple

import _mcp_v8_bridge
from pyodide.ffi import can_run_sync, create_once_callable, run_sync

from . import abandonment, cancellation, runs

ERROR_TYPES: dict[str, type[Exception]] = {
    "NotAllowedError": PermissionError,
    "RangeError": ValueError,
    "TimeoutError": TimeoutError,
    "TypeError": TypeError,
}

# The operations that may have side effects.
REQUESTS = ("fetch", "callTool")
# Bounds the work for each new request of a large batch.
OPERATIONS_EXAMINED_MAX = 64

# Inside a script that `subprocess.run` has started, a future that ends with its time limit.
script_deadline: ContextVar[asyncio.Future[None] | None] = ContextVar("script_deadline", default=None)


class Script(NamedTuple):
    """A script that has the interpreter's global state, so that all other code must wait."""

    deadline: asyncio.Future[None]
    held_callbacks: list[int]
    # On the clock of `time.time`.
    end_time: float | None

    def owns(self, context: Context) -> bool:
        return context.get(script_deadline) is self.deadline


active_script: Script | None = None


class ScriptTimeout(KeyboardInterrupt):
    """Stops a script. Test runners catch all other exceptions."""


class Failure(NamedTuple):
    """A JavaScript error."""

    name: str
    message: str
    code: str | None
    data: Any = None

    @classmethod
    def parse(cls, text: str) -> Failure:
        return cls(**json.loads(text))

    def to_exception(self) -> Exception:
        return ERROR_TYPES.get(self.name, RuntimeError)(self.message)


class Operation(asyncio.Future[Any]):
    """An operation that starts immediately, whether or not it is awaited. Cancelling the future aborts it."""

    started_count = 0

    def __init__(
        self,
        name: str,
        request: object,
        payload: object = None,
        *,
        convert: Callable[[Any], object] = lambda value: value,
        convert_failure: Callable[[Failure], Exception] = Failure.to_exception,
    ) -> None:
        super().__init__()
        self._convert = convert
        self._convert_failure = convert_failure
        self._timer: asyncio.Handle | None = None
        self._is_request = name in REQUESTS
        if self._is_request and abandonment.left:
            for earlier in islice(runs.current.operations, OPERATIONS_EXAMINED_MAX):
                if isinstance(earlier, Operation):
                    earlier.report_if_abandoned()
        request_json = json.dumps(request, allow_nan=False)
        self._controller = _mcp_v8_bridge.start_operation(name, request_json, payload, create_once_callable(self._settle))
        self._run = runs.current
        self._run.operations[self] = None
        Operation.started_count += 1

    def __bool__(self) -> bool:
        # Otherwise `if answer:` would take a pending signal for a yes.
        raise TypeError('this call returned a future; await it, or make it block with the option "wait" set to True')

    def cancel(self, msg: object = None) -> bool:
        if not self.done():
            self._controller.abort()
        return super().cancel(msg)

    def end_early(self) -> None:
        """Aborts the operation, and makes None its result."""
        if not self.done():
            self._controller.abort()
            self.set_result(None)

    def fail_after(self, seconds: float | None, error: Exception) -> Operation:
        """Aborts the operation with `error` unless it ends in time."""

        def expire() -> None:
            if not self.done():
                self._controller.abort()
                self.set_exception(error)

        if seconds is not None and not self.done():
            self._timer = self.get_loop().call_later(seconds, expire)
        return self

    def report_if_abandoned(self) -> None:
        if self._is_request and abandonment.left and not self.done() and abandonment.is_abandoned(self):
            self._controller.abandon()

    def _settle(self, value: object, failure_json: str | None) -> None:
        self.report_if_abandoned()
        if self._timer is not None:
            self._timer.cancel()
        if not self.done():
            self._complete(value, failure_json)
        del self._run.operations[self]
        if self._run.cancellation is not None:
            self._run.cancellation.watch()

    def _complete(self, value: object, failure_json: str | None) -> None:
        if failure_json is None:
            try:
                self.set_result(self._convert(value))
            except Exception as error:
                self.set_exception(error)
            return
        failure = Failure.parse(failure_json)
        if failure.name != "AbortError":
            self.set_exception(self._convert_failure(failure))
            return
        # An older engine announces a cancellation only by aborting the operations.
        if self._run.cancellation is None and self._run is runs.current:
            cancellation.cancel()
        if self._run.cancellation is None or self not in self._run.cancellation.aborted_operations:
            # CancelledError is no Exception, so a retry loop does not swallow it.
            super().cancel(failure.message)


def require_blocking() -> None:
    """Raises unless `block` would work. Call it first, so that an operation is never sent without a receiver."""
    if not can_run_sync():
        raise RuntimeError("this code was called by the runtime and cannot wait, so nothing was sent; call it from the run's own code")


def block(future: asyncio.Future[Any]) -> Any:
    """Suspends the WebAssembly stack until the future is done. A durable program can commit a step meanwhile."""
    if not future.done():
        # Only None passes through JavaScript, which would convert the result and lose a cancellation.
        done: asyncio.Future[None] = asyncio.Future()

        def wake(_source: object) -> None:
            if not done.done():
                done.set_result(None)

        future.add_done_callback(wake)
        if (deadline := script_deadline.get()) is not None:
            deadline.add_done_callback(wake)
        call = cancellation.BlockingCall(future, asyncio.current_task())
        calls = runs.current.blocking_calls
        calls[call] = None
        try:
            run_sync(done)
            while active_script is not None and not active_script.owns(copy_context()):
                run_sync(asyncio.sleep(0))
        finally:
            del calls[call]
        if deadline is not None:
            deadline.remove_done_callback(wake)
            if future.cancel():
                raise ScriptTimeout
        if call.must_raise:
            raise asyncio.CancelledError(cancellation.MESSAGE)
    return future.result()
