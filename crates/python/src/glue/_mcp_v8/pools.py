"""Thread and process pools that run each call when it is submitted."""

import pickle
import sys
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Executor, Future
from contextlib import suppress
from functools import partial
from typing import Any, Self

type Function = Callable[..., Any]


def _copy(value: Any) -> Any:
    """A call in another process cannot change its caller's objects. Where a real pool would refuse a value, it is shared."""
    with suppress(pickle.PicklingError, TypeError, AttributeError):
        return pickle.loads(pickle.dumps(value))
    return value


def _call_with_copies(function: Function, /, *args: object, **options: object) -> object:
    args, options = _copy((args, options))
    return _copy(_copy(function)(*args, **options))


class ThreadPoolExecutor(Executor):
    def __init__(
        self, max_workers: int | None = None, thread_name_prefix: str = "", initializer: Function | None = None, initargs: Any = ()
    ) -> None:
        if max_workers is not None and max_workers < 1:
            raise ValueError("the number of workers must be greater than 0")
        self._max_workers = max_workers or 1
        self._shutdown = False
        if initializer is not None:
            initializer(*initargs)

    def submit(self, fn: Function, /, *args: Any, **kwargs: Any) -> Future[Any]:
        if self._shutdown:
            raise RuntimeError("cannot schedule new futures after shutdown")
        future: Future[Any] = Future()
        try:
            future.set_result(fn(*args, **kwargs))
        # The cancellation of a task must reach the caller at once.
        except (Exception, SystemExit) as error:
            future.set_exception(error)
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self._shutdown = True


class ProcessPoolExecutor(ThreadPoolExecutor):
    def __init__(
        self, max_workers: int | None = None, mp_context: object = None, initializer: Function | None = None, initargs: Any = (), **_: Any
    ) -> None:
        super().__init__(max_workers, "", initializer, _copy(initargs))

    def submit(self, fn: Function, /, *args: Any, **kwargs: Any) -> Future[Any]:
        return super().submit(_call_with_copies, fn, *args, **kwargs)


class AsyncResult:
    def __init__(self, collect: Function, callback: Function | None = None, error_callback: Function | None = None) -> None:
        self._future = ThreadPoolExecutor().submit(collect)
        if self.successful():
            if callback is not None:
                callback(self.get())
        elif error_callback is not None:
            error_callback(self._future.exception())

    def get(self, timeout: float | None = None) -> Any:
        return self._future.result()

    def successful(self) -> bool:
        return self._future.exception() is None

    def ready(self) -> bool:
        return True

    def wait(self, timeout: float | None = None) -> None:
        pass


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


def patch_process_executor(module: Any) -> None:
    module.ProcessPoolExecutor = ProcessPoolExecutor


def patch_multiprocessing(module: Any) -> None:
    vars(module).update(Pool=Pool, ThreadPool=ThreadPool)
