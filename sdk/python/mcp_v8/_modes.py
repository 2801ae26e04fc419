"""Provides the blocking and the asynchronous API from one implementation.

The library consists of coroutines that do all their I/O through a mode. The methods of `Sync` block instead of
suspending, so such a coroutine finishes in one step, without an event loop. `operation` and `listing` take that step,
and give each public method the type that matches its mode.
"""

import concurrent.futures
import contextlib
import functools
import inspect
import threading
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Coroutine, Generator, Iterator, Sequence
from typing import Any, Concatenate, Generic, ParamSpec, Protocol, overload

import anyio
import anyio.lowlevel
import httpx
from typing_extensions import TypeVar

from . import _threads
from ._connections import Connections
from ._interrupts import defer_interrupt

P = ParamSpec("P")
T = TypeVar("T")
Job = Callable[[], Coroutine[Any, Any, object]]
Spawn = Callable[[Job], Awaitable[object]]
# A check that raises to abandon a request, and the seconds between checks.
Watch = tuple[Job, float]


def finish(awaitable: Awaitable[T]) -> T:
    """Returns the value of an awaitable that never suspends."""
    try:
        next(awaitable.__await__())
    except StopIteration as stop:
        value: T = stop.value
        return value
    raise RuntimeError("a blocking operation tried to suspend")


class Sync:
    """Blocking I/O. Jobs and tools run one at a time: on the calling thread, or on a shared event loop if they are coroutines."""

    def __init__(self, **options: Any) -> None:
        self.connections = Connections(httpx.Client, options)

    @contextlib.asynccontextmanager
    async def send(
        self, method: str, url: str, *, stream: bool = True, watch: Watch | None = None, **options: Any
    ) -> AsyncIterator[httpx.Response]:
        client = self.connections.client()
        send = functools.partial(client.send, client.build_request(method, url, **options), stream=stream)
        with contextlib.closing(await self._send_watched(send, *watch) if watch else send()) as response:
            yield response

    async def _send_watched(self, send: Callable[[], httpx.Response], check: Job, interval_secs: float) -> httpx.Response:
        # A blocking request cannot be interrupted, so an abandoned one is left to its thread until it times out.
        response = _threads.start(send)
        try:
            while not concurrent.futures.wait([response], interval_secs).done:
                await check()
        except BaseException as error:
            if not (isinstance(error, Exception) and response.done()):
                response.add_done_callback(lambda late: None if late.exception() else late.result().close())
                raise
        return response.result()

    async def read(self, response: httpx.Response) -> bytes:
        return response.read()

    async def chunks(self, response: httpx.Response) -> AsyncIterator[bytes]:
        for chunk in response.iter_bytes():
            yield chunk

    async def sleep(self, secs: float) -> None:
        time.sleep(secs)

    async def call(self, function: Callable[[], Any], expired: threading.Event | None = None) -> Any:
        value = function()
        return _threads.wait_for(value, expired) if inspect.isawaitable(value) else value

    async def resolve(self, value: Any) -> Any:
        """Runs the coroutine that an application's callback has returned, if any."""
        return _threads.wait_for(value) if inspect.iscoroutine(value) else value

    async def shield(self, job: Job) -> None:
        await job()

    def defer_interrupt(self, secs_max: float) -> contextlib.AbstractContextManager[None]:
        return defer_interrupt(secs_max)

    async def run_or_stop(self, job: Callable[[], Awaitable[T]], stop: Job) -> T:
        """Runs `job`, and `stop` if the job fails or is interrupted."""
        try:
            return await job()
        except BaseException:
            await stop()
            raise

    @contextlib.asynccontextmanager
    async def jobs(self, *, cancel_at_exit: bool) -> AsyncIterator[Spawn]:
        yield lambda job: job()

    @contextlib.asynccontextmanager
    async def repeating(self, job: Job, interval_secs: float) -> AsyncIterator[None]:
        stopped = threading.Event()

        def repeat() -> None:
            while not stopped.wait(interval_secs):
                finish(job())

        threading.Thread(target=repeat, daemon=True).start()
        try:
            yield
        finally:
            stopped.set()

    async def close(self) -> None:
        if client := self.connections.close():
            client.close()


class Async:
    """Asynchronous I/O. Jobs run concurrently, and blocking tools run in worker threads."""

    def __init__(self, **options: Any) -> None:
        self.connections = Connections(httpx.AsyncClient, options)

    @contextlib.asynccontextmanager
    async def send(
        self, method: str, url: str, *, stream: bool = True, watch: Watch | None = None, **options: Any
    ) -> AsyncIterator[httpx.Response]:
        client = self.connections.client()
        async with contextlib.AsyncExitStack() as cleanup:
            async with self.repeating(*watch) if watch else contextlib.nullcontext():
                response = await client.send(client.build_request(method, url, **options), stream=stream)
                cleanup.push_async_callback(response.aclose)
            yield response

    async def read(self, response: httpx.Response) -> bytes:
        return await response.aread()

    def chunks(self, response: httpx.Response) -> AsyncIterator[bytes]:
        return response.aiter_bytes()

    async def sleep(self, secs: float) -> None:
        await anyio.sleep(secs)

    async def call(self, function: Callable[[], Any], expired: threading.Event | None = None) -> Any:
        async def check_expiry() -> None:
            if expired and expired.is_set():
                raise TimeoutError

        async with self.repeating(check_expiry, _threads.EXPIRY_POLL_SECS) if expired else contextlib.nullcontext():
            value = function() if inspect.iscoroutinefunction(function) else await self._call_in_thread(function, expired)
            return await value if inspect.isawaitable(value) else value

    async def _call_in_thread(self, function: Callable[[], Any], expired: threading.Event | None) -> Any:
        """A cancellation waits for the thread, unless the call has expired."""
        if not expired:
            return await anyio.to_thread.run_sync(function)
        progress: concurrent.futures.Future[None] = concurrent.futures.Future()

        def call() -> Any:
            if not progress.set_running_or_notify_cancel():
                return None
            try:
                return function()
            finally:
                progress.set_result(None)

        cancellation = anyio.get_cancelled_exc_class()
        try:
            return await anyio.to_thread.run_sync(call, abandon_on_cancel=True)
        except cancellation:
            with anyio.CancelScope(shield=True):
                while not (progress.cancel() or progress.done() or expired.is_set()):
                    await self.sleep(_threads.EXPIRY_POLL_SECS)
            raise

    async def resolve(self, value: Any) -> Any:
        return await value if inspect.iscoroutine(value) else value

    async def shield(self, job: Job) -> None:
        with anyio.CancelScope(shield=True):
            await job()

    def defer_interrupt(self, _secs_max: float) -> contextlib.AbstractContextManager[None]:
        # The event loop turns Ctrl-C into a cancellation, which `run_or_stop` defers.
        return contextlib.nullcontext()

    async def run_or_stop(self, job: Callable[[], Awaitable[T]], stop: Job) -> T:
        """Runs `job`, and `stop` if the job fails or the caller is cancelled. The job continues until `stop` returns."""
        results = []
        succeeded = anyio.Event()
        scope = anyio.CancelScope(shield=True)

        # A shield in the caller's own task would not hold against asyncio's `Task.cancel`.
        async def shielded_job() -> None:
            with scope:
                results.append(await job())
                succeeded.set()

        await anyio.lowlevel.checkpoint()
        async with self.jobs(cancel_at_exit=False) as spawn:
            await spawn(shielded_job)
            try:
                await succeeded.wait()
            except BaseException:
                await self.shield(stop)
                raise
            finally:
                scope.cancel()
        return results[0]

    @contextlib.asynccontextmanager
    async def jobs(self, *, cancel_at_exit: bool) -> AsyncIterator[Spawn]:
        async def spawn(job: Job) -> None:
            group.start_soon(job)

        try:
            async with anyio.create_task_group() as group:
                yield spawn
                if cancel_at_exit:
                    group.cancel_scope.cancel()
        except BaseExceptionGroup as failures:
            # Callers catch the same exceptions in both modes.
            first = failures.exceptions[0]
            raise first from first.__cause__

    @contextlib.asynccontextmanager
    async def repeating(self, job: Job, interval_secs: float) -> AsyncIterator[None]:
        async def repeat() -> None:
            while True:
                await anyio.sleep(interval_secs)
                await job()

        async with self.jobs(cancel_at_exit=True) as spawn:
            await spawn(repeat)
            yield

    async def close(self) -> None:
        if client := self.connections.close():
            await client.aclose()


Mode = TypeVar("Mode", bound=Sync | Async, default=Sync, covariant=True)


class HasMode(Protocol[Mode]):
    @property
    def _mode(self) -> Mode: ...


class operation(Generic[P, T]):
    """Marks a coroutine method that blocks in the `Sync` mode."""

    def __init__(self, method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> None:
        self.method = method

    @overload
    def __get__(self, handle: HasMode[Sync], owner: type) -> Callable[P, T]: ...
    @overload
    def __get__(self, handle: HasMode[Async], owner: type) -> Callable[P, Coroutine[Any, Any, T]]: ...
    def __get__(self, handle: Any, owner: type) -> Any:
        return _bind(self.method, handle, owner, finish)


class listing(Generic[P, T]):
    """Marks an asynchronous generator method that is a plain generator in the `Sync` mode."""

    def __init__(self, method: Callable[Concatenate[Any, P], AsyncIterator[T]]) -> None:
        self.method = method

    @overload
    def __get__(self, handle: HasMode[Sync], owner: type) -> Callable[P, Iterator[T]]: ...
    @overload
    def __get__(self, handle: HasMode[Async], owner: type) -> Callable[P, AsyncIterator[T]]: ...
    def __get__(self, handle: Any, owner: type) -> Any:
        return _bind(self.method, handle, owner, _iterate)


class PendingList(Coroutine[Any, Any, Sequence[T]]):
    """A coroutine whose items can also be read with `async for`."""

    def __init__(self, coroutine: Coroutine[Any, Any, Sequence[T]]) -> None:
        self._coroutine = coroutine

    def __await__(self) -> Generator[Any, None, Sequence[T]]:
        return self._coroutine.__await__()

    async def __aiter__(self) -> AsyncIterator[T]:
        for item in await self._coroutine:
            yield item

    def send(self, value: Any) -> Any:
        return self._coroutine.send(value)

    def throw(self, *exception: Any) -> Any:
        return self._coroutine.throw(*exception)

    def close(self) -> None:
        self._coroutine.close()


class unpaged_listing(Generic[P, T]):
    """Marks an `operation` that returns a whole list, and lets the `Async` mode iterate over it like a `listing`."""

    def __init__(self, method: Callable[Concatenate[Any, P], Coroutine[Any, Any, Sequence[T]]]) -> None:
        self.method = functools.wraps(method)(lambda *args, **kwargs: PendingList(method(*args, **kwargs)))

    @overload
    def __get__(self, handle: HasMode[Sync], owner: type) -> Callable[P, Sequence[T]]: ...
    @overload
    def __get__(self, handle: HasMode[Async], owner: type) -> Callable[P, PendingList[T]]: ...
    def __get__(self, handle: Any, owner: type) -> Any:
        return _bind(self.method, handle, owner, finish)


def _bind(method: Any, handle: Any, owner: type, block: Callable[[Any], Any]) -> Any:
    bound = method.__get__(handle, owner)
    if handle is None or isinstance(handle._mode, Async):
        return bound
    return functools.wraps(bound)(lambda *args, **kwargs: block(bound(*args, **kwargs)))


def _iterate(items: AsyncGenerator[T]) -> Iterator[T]:
    with contextlib.suppress(StopAsyncIteration):
        while True:
            yield finish(anext(items))
