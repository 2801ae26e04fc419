"""The parts of asyncio that drive a loop or leave it: `Runner`, `run_forever` and `run_in_executor`."""

import asyncio
from collections.abc import Awaitable, Callable
from contextvars import Context, copy_context
from typing import Any
from weakref import WeakKeyDictionary

from pyodide.webloop import WebLoop

from . import abandonment, event_loop, runs
from .operations import block

LOOP_FACTORY_WARNING = "The loop_factory of asyncio.Runner has no effect, because the sandbox has one event loop that is always running."

# For each task or synchronous run, the result of the last call that it has passed to `run_in_executor`.
_last_calls: WeakKeyDictionary[object, asyncio.Future[Any]] = WeakKeyDictionary()


def install() -> None:
    WebLoop.run_forever = _run_forever
    # Unlike Pyodide's, it calls the handler in the context of the failed task.
    WebLoop.call_exception_handler = asyncio.BaseEventLoop.call_exception_handler
    WebLoop.stop = _stop
    WebLoop.run_in_executor = _run_in_executor
    vars(asyncio)["Runner"] = vars(asyncio.runners)["Runner"] = Runner


class Runner:
    """Uses the only event loop, as `asyncio.run` does. `unittest.IsolatedAsyncioTestCase` depends on this class."""

    def __init__(self, *, debug: bool | None = None, loop_factory: object = None) -> None:
        if loop_factory is not None:
            runs.current.warn_once(LOOP_FACTORY_WARNING)
        self._context = copy_context()
        self._tasks: event_loop.TaskSet = {}
        self._is_closed = False

    def __enter__(self) -> Runner:
        return self

    def __exit__(self, *_details: object) -> None:
        self.close()

    def get_loop(self) -> asyncio.AbstractEventLoop:
        if self._is_closed:
            raise RuntimeError("Runner is closed")
        return asyncio.get_event_loop()

    def run[T](self, coro: Awaitable[T], *, context: Context | None = None) -> T:
        self.get_loop()
        return event_loop.run_in_scope(coro, self._context if context is None else context, self._tasks)

    def close(self) -> None:
        self._is_closed = True
        event_loop.close_scope(self._tasks)


def _run_forever(loop: Any) -> None:
    """Pyodide's version returns at once."""
    if not vars(loop).pop("_is_stopping", False):
        loop._stopped = asyncio.Future()
        try:
            block(loop._stopped)
        finally:
            del loop._stopped


def _stop(loop: Any) -> None:
    if "_stopped" not in vars(loop):
        loop._is_stopping = True
    elif not loop._stopped.done():
        loop._stopped.set_result(None)


def _run_in_executor(loop: Any, _executor: object, function: Callable[..., object], *args: object) -> asyncio.Future[Any]:
    """Calls the function in a task of its own, so that a timeout can end the wait for it.

    The calls of one task take turns. If they overlapped, one could spin on a library's lock that a suspended one holds.
    """
    result: asyncio.Future[Any] = loop.create_future()
    caller = asyncio.current_task() or runs.current
    previous = _last_calls.get(caller)
    _last_calls[caller] = result

    async def call_in_executor() -> None:
        try:
            if previous is not None and not previous.done():
                await asyncio.wait([previous])
            value = None if result.done() else function(*args)
        except asyncio.CancelledError:
            raise
        except BaseException as error:
            if not result.done():
                result.set_exception(error)
        else:
            if not result.done():
                result.set_result(value)

    task = loop.create_task(call_in_executor())
    abandonment.executor_results[task] = result
    task.add_done_callback(abandonment.executor_results.pop)
    result.add_done_callback(lambda _: abandonment.note_left(task))
    # A task that is cancelled before its first step runs none of its code.
    task.add_done_callback(lambda _: result.cancel())
    return result
