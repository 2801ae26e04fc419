"""Stops work that a cancellation cannot reach, because it blocks a thread or its event loop has ended."""

import asyncio
import contextlib
import contextvars
from collections.abc import Callable, Iterator

import anyio

from . import _threads
from ._modes import Job, T, finish

_current: contextvars.ContextVar["Cancellation | None"] = contextvars.ContextVar("mcp_v8_cancellation", default=None)


class Cancellation:
    """Collects the runs and tasks that start in its scope, so that another thread or event loop can stop them."""

    def __init__(self) -> None:
        self.is_requested = False
        self.stops: list[Job] = []

    @contextlib.contextmanager
    def scope(self) -> Iterator[None]:
        token = _current.set(self)
        try:
            yield
        finally:
            # The garbage collector closes an abandoned coroutine in another context.
            with contextlib.suppress(ValueError):
                _current.reset(token)

    async def request(self) -> None:
        self.is_requested = True
        for stop in list(self.stops):
            await stop()


@contextlib.contextmanager
def cancellable(stop: Job) -> Iterator[None]:
    """Lets the current scope's cancellation call `stop` during the block."""
    cancellation = _current.get() or Cancellation()
    cancellation.stops.append(stop)
    try:
        if not cancellation.is_requested:
            # The application's functions may use other clients, whose mode the canceller does not share.
            with Cancellation().scope():
                yield
        if cancellation.is_requested:
            raise asyncio.CancelledError
    finally:
        cancellation.stops.remove(stop)


async def run_in_thread(function: Callable[[], T]) -> T:
    """Awaits a function that uses a blocking client. Cancelling the caller stops the function's run or task."""
    cancellation = Cancellation()
    try:
        with cancellation.scope():
            return await asyncio.to_thread(function)
    except asyncio.CancelledError:
        cancellation.is_requested = True
        # All of the executor's threads may be waiting for this session.
        stopping = _threads.start(lambda: finish(cancellation.request()))
        with anyio.CancelScope(shield=True):
            await asyncio.shield(asyncio.wrap_future(stopping))
        raise
