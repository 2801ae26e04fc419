"""Thread and process pools that run each call when it is submitted."""

import os
import pickle
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ALL_COMPLETED, FIRST_COMPLETED, Executor, Future, _base
from contextlib import suppress
from functools import partial, wraps
from heapq import heappop, heappush
from typing import Any, Self

from . import runs
from .callers import is_user_code
from .system_calls import is_in_process_pool
from .thread_waits import is_in_pool

type Function = Callable[..., Any]

CAUSE = "The sandbox has no threads, so a pool runs each call to its end when it is submitted."
TIMEOUT_WARNING = (
    f"A call in a pool took longer than its timeout, which had no effect. {CAUSE} Use asyncio.wait_for with asyncio.to_thread."
)
CANCEL_WARNING = f"Cancelling the calls in a pool had no effect. {CAUSE} Submit only the calls that should run."

# Calls that would end within this time count as simultaneous.
SIMULTANEOUS_SECS = 0.01

# How much longer the callers have waited than they would have with threads.
_delay_secs = 0.0


def _threaded_time() -> float:
    """The time that `time.monotonic` would return if the calls had run in threads."""
    return time.monotonic() - _delay_secs


def _set_threaded_time(secs: float) -> None:
    global _delay_secs
    _delay_secs = time.monotonic() - secs


class FinishedFuture(Future[Any]):
    # On the clock of `_threaded_time`.
    end_time = 0.0

    def check_timeout(self, timeout_secs: float | None) -> None:
        """Counts as a wait for the call."""
        left_secs = self.end_time - _threaded_time()
        if left_secs > 0:
            _set_threaded_time(self.end_time)
            if timeout_secs is not None and left_secs > timeout_secs:
                runs.current.warn_once(TIMEOUT_WARNING)

    def result(self, timeout: float | None = None) -> Any:
        self.check_timeout(timeout)
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self.check_timeout(timeout)
        return super().exception()

    def add_done_callback(self, fn: Callable[[Self], object]) -> None:
        """`asyncio.wrap_future` waits through a callback. Delaying it lets the timeouts of asyncio expire."""
        left_secs = self.end_time - _threaded_time()
        if left_secs > SIMULTANEOUS_SECS and getattr(fn, "__module__", None) == "asyncio.futures":
            sys.modules["asyncio"].get_event_loop().call_later(left_secs, fn, self)
        else:
            super().add_done_callback(fn)  # type: ignore[arg-type]

    def cancel(self) -> bool:
        # `Executor.map` cancels each future after it has read the result.
        if is_user_code(sys._getframe().f_back):
            runs.current.warn_once(CANCEL_WARNING)
        return False


def _in_order_of_completion(futures: Iterable[Any]) -> list[FinishedFuture]:
    return sorted((future for future in futures if isinstance(future, FinishedFuture)), key=lambda future: future.end_time)


@wraps(_base.as_completed)
def as_completed(fs: Iterable[Future[Any]], timeout: float | None = None) -> Iterator[Future[Any]]:
    others = dict.fromkeys(fs)
    finished = _in_order_of_completion(others)[::-1]
    rest = _base.as_completed(others.keys() - finished, timeout)
    # As in CPython, this keeps no reference to a future that it has yielded, so that large results can be freed.
    del fs, others
    deadline = None if timeout is None else _threaded_time() + timeout
    while finished:
        finished[-1].check_timeout(None if deadline is None else deadline - _threaded_time())
        yield finished.pop()
    yield from rest


@wraps(_base.wait)
def wait(fs: Iterable[Future[Any]], timeout: float | None = None, return_when: str = ALL_COMPLETED) -> object:
    futures = set(fs)
    finished = _in_order_of_completion(futures)
    if return_when == FIRST_COMPLETED and finished:
        end_time = max(finished[0].end_time, _threaded_time()) + SIMULTANEOUS_SECS
        finished[0].check_timeout(timeout)
        late = {future for future in finished if future.end_time > end_time}
        result = _base.wait(futures - late, timeout, return_when)
        result.not_done.update(late)
        return result
    if finished:
        finished[-1].check_timeout(timeout)
    return _base.wait(futures, timeout, return_when)


def _copy(value: Any) -> Any:
    """A call in another process cannot change its caller's objects. Where a real pool would refuse a value, it is shared."""
    with suppress(pickle.PicklingError, TypeError, AttributeError):
        return pickle.loads(pickle.dumps(value))
    return value


def _call_with_copies(function: Function, /, *args: object, **options: object) -> object:
    args, options = _copy((args, options))
    with is_in_process_pool.set(True):
        return _copy(_copy(function)(*args, **options))


class ThreadPoolExecutor(Executor):
    def __init__(
        self, max_workers: int | None = None, thread_name_prefix: str = "", initializer: Function | None = None, initargs: Any = ()
    ) -> None:
        if max_workers is not None and max_workers < 1:
            raise ValueError("max_workers must be greater than 0")
        self._max_workers = max_workers or min(32, (os.process_cpu_count() or 1) + 4)
        self._shutdown = False
        # A heap of the times at which each thread would become free.
        self._end_times: list[float] = []
        if initializer is not None:
            initializer(*initargs)

    def submit(self, fn: Function, /, *args: Any, **kwargs: Any) -> FinishedFuture:
        if self._shutdown:
            raise RuntimeError("cannot schedule new futures after shutdown")
        future = FinishedFuture()
        submit_time = _threaded_time()
        token = is_in_pool.set(True)
        try:
            future.set_result(fn(*args, **kwargs))
        # The cancellation of a task must reach the caller at once.
        except (Exception, SystemExit) as error:
            future.set_exception(error)
        finally:
            is_in_pool.reset(token)
        start_time = max(submit_time, heappop(self._end_times)) if len(self._end_times) >= self._max_workers else submit_time
        future.end_time = start_time + _threaded_time() - submit_time
        heappush(self._end_times, future.end_time)
        _set_threaded_time(submit_time)
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self._shutdown = True
        if wait:
            _set_threaded_time(max([_threaded_time(), *self._end_times]))
        if cancel_futures and is_user_code(sys._getframe().f_back):
            runs.current.warn_once(CANCEL_WARNING)


class ProcessPoolExecutor(ThreadPoolExecutor):
    def __init__(
        self, max_workers: int | None = None, mp_context: object = None, initializer: Function | None = None, initargs: Any = (), **_: Any
    ) -> None:
        super().__init__(1 if max_workers is None else max_workers, "", initializer, _copy(initargs))

    def submit(self, fn: Function, /, *args: Any, **kwargs: Any) -> FinishedFuture:
        return super().submit(_call_with_copies, fn, *args, **kwargs)


class AsyncResult:
    def __init__(self, collect: Function, callback: Function | None = None, error_callback: Function | None = None) -> None:
        self._future = ThreadPoolExecutor().submit(collect)
        if self.successful():
            if callback is not None:
                callback(Future.result(self._future))
        elif error_callback is not None:
            error_callback(Future.exception(self._future))

    def get(self, timeout: float | None = None) -> Any:
        return self._future.result(timeout)

    def successful(self) -> bool:
        return Future.exception(self._future) is None

    def ready(self) -> bool:
        return True

    def wait(self, timeout: float | None = None) -> None:
        self._future.check_timeout(timeout)


class Pool:
    _executor_type: type[ThreadPoolExecutor] = ProcessPoolExecutor

    def __init__(self, processes: int | None = None, initializer: Function | None = None, initargs: Any = (), *_: Any, **__: Any) -> None:
        self._executor = self._executor_type(processes, initializer=initializer, initargs=initargs)
        self._processes = processes or 1

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_details: object) -> None:
        self.close()

    def apply(self, func: Function, args: Iterable[Any] = (), kwds: Any = None) -> Any:
        return self._executor.submit(func, *args, **kwds or {}).result()

    def imap(self, func: Function, iterable: Iterable[Any], chunksize: object = None) -> Iterator[Any]:
        return map(Future.result, [self._executor.submit(func, item) for item in iterable])

    def map(self, func: Function, iterable: Iterable[Any], chunksize: object = None) -> list[Any]:
        return list(self.imap(func, iterable))

    def starmap(self, func: Function, iterable: Iterable[Any], chunksize: object = None) -> list[Any]:
        futures = [self._executor.submit(func, *args) for args in iterable]
        return [future.result() for future in futures]

    def apply_async(self, func: Function, args: Iterable[Any] = (), kwds: Any = None, *callbacks: Any, **named: Any) -> AsyncResult:
        return AsyncResult(partial(self.apply, func, args, kwds), *callbacks, **named)

    def map_async(self, func: Function, iterable: Iterable[Any], chunksize: object = None, *callbacks: Any, **named: Any) -> AsyncResult:
        return AsyncResult(partial(self.map, func, iterable), *callbacks, **named)

    def starmap_async(self, func: Function, iterable: Any, chunksize: object = None, *callbacks: Any, **named: Any) -> AsyncResult:
        return AsyncResult(partial(self.starmap, func, iterable), *callbacks, **named)

    def close(self) -> None:
        self._executor.shutdown()

    imap_unordered = imap
    terminate = join = close


class ThreadPool(Pool):
    _executor_type = ThreadPoolExecutor


def patch_thread_executor(module: Any) -> None:
    module.ThreadPoolExecutor = ThreadPoolExecutor
    # The package caches the class at its first use.
    vars(sys.modules["concurrent.futures"])["ThreadPoolExecutor"] = ThreadPoolExecutor


def patch_futures(module: Any) -> None:
    vars(module).update(wait=wait, as_completed=as_completed)


def patch_process_executor(module: Any) -> None:
    module.ProcessPoolExecutor = ProcessPoolExecutor


def patch_multiprocessing(module: Any) -> None:
    vars(module).update(Pool=Pool, ThreadPool=ThreadPool)
