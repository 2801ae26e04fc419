"""Background threads for the blocking client."""

import asyncio
import contextvars
import os
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, wait
from typing import TypeVar

T = TypeVar("T")
EXPIRY_POLL_SECS = 0.1

# The event loops by process and by depth. A coroutine that calls the blocking client blocks its loop, so the coroutines
# of that inner call need the next one. They last as long as the process, because applications bind objects to them.
_loops: dict[tuple[int, int], asyncio.AbstractEventLoop] = {}
_thread_state = threading.local()


def start(function: Callable[[], T]) -> Future[T]:
    """Calls a function on a new thread which, unlike that of an executor, does not delay the interpreter's exit."""
    outcome: Future[T] = Future()

    def call() -> None:
        try:
            outcome.set_result(function())
        except BaseException as error:
            outcome.set_exception(error)

    threading.Thread(target=contextvars.copy_context().run, args=[call], name="mcp-v8", daemon=True).start()
    return outcome


def wait_for(awaitable: Awaitable[T], expired: threading.Event | None = None) -> T:
    """Awaits on the shared event loop, with the caller's context variables. Ctrl-C or `expired` cancels the awaitable."""
    outcome: Future[T] = Future()

    async def forward() -> None:
        # A SystemExit that left the task would stop the loop.
        try:
            outcome.set_result(await awaitable)
        except BaseException as error:
            outcome.set_exception(error)

    task = asyncio.run_coroutine_threadsafe(forward(), _shared_loop())
    try:
        while expired and not wait([outcome], EXPIRY_POLL_SECS).done:
            if expired.is_set():
                raise TimeoutError
        return outcome.result()
    finally:
        task.cancel()


def _shared_loop() -> asyncio.AbstractEventLoop:
    depth = getattr(_thread_state, "depth", 0)
    key = (os.getpid(), depth)
    if key not in _loops:
        loop = asyncio.new_event_loop()
        if _loops.setdefault(key, loop) is loop:
            threading.Thread(target=_run_loop, args=[loop, depth], name="mcp-v8-loop", daemon=True).start()
        else:
            loop.close()
    return _loops[key]


def _run_loop(loop: asyncio.AbstractEventLoop, depth: int) -> None:
    _thread_state.depth = depth + 1
    loop.run_forever()
