"""Finds the operations that continue although a timeout has ended the wait for them, so that a retry is not sent too.

`asyncio.wait_for` usually cancels the operation, which the node sees. It does not with `shield` or `to_thread`, and
neither does `asyncio.wait`.
"""

from asyncio import Future
from collections.abc import Callable
from typing import Any
from weakref import WeakKeyDictionary

from . import runs

DEPTH_MAX = 20

# The unfinished futures that a waiter has left, with the number of callbacks that then remained.
left: WeakKeyDictionary[Future[Any], int] = WeakKeyDictionary()
# The tasks of `run_in_executor`, with their results.
executor_results: dict[Any, Future[Any]] = {}


def watch(future_type: Any) -> None:
    """Makes the futures of a class record that a waiter leaves."""
    original: Callable[[Future[Any], object], int] = future_type.remove_done_callback

    def remove_done_callback(future: Future[Any], callback: object) -> int:
        count = original(future, callback)
        if count > 0:
            note_left(future)
        return count

    future_type.remove_done_callback = remove_done_callback


def note_left(future: Future[Any]) -> None:
    if not future.done():
        left[future] = _count_callbacks(future)


def is_abandoned(future: Any, depth: int = 0) -> bool:
    if future is None or depth > DEPTH_MAX:
        return False
    if future in left:
        return _count_callbacks(future) <= left[future]
    if future in executor_results:
        waiters: list[Any] = [executor_results[future]]
    else:
        waiters = [call.task for call in runs.current.blocking_calls if call.future is future]
        waiters += future._asyncio_awaited_by or ()
    return len(waiters) > 0 and all(is_abandoned(waiter, depth + 1) for waiter in waiters)


def _count_callbacks(future: Any) -> int:
    # `shield` adds this one when it leaves.
    return sum(getattr(callback, "__name__", None) != "_log_on_exception" for callback, _context in future._callbacks or ())
