"""The clock, polling and threads."""

import threading
import time
from collections.abc import Callable
from typing import ParamSpec, TypeVar

Parameters = ParamSpec("Parameters")
Result = TypeVar("Result")
STARTED = time.monotonic()


class LivenessError(Exception):
    """The cluster made no progress in time. Unlike an anomaly, this can be the fault of a slow machine."""


def now() -> float:
    """Seconds since the harness started."""
    return time.monotonic() - STARTED


def sleep_until(deadline: float) -> None:
    time.sleep(max(0, deadline - now()))


def poll(condition: Callable[[], Result | None], deadline: float, interval_secs: float = 0.2) -> Result | None:
    """Returns the condition's first truthy result, or its last result at the deadline."""
    while not (result := condition()) and now() < deadline:
        time.sleep(interval_secs)
    return result


def spawn(work: Callable[Parameters, object], *args: Parameters.args, **kwargs: Parameters.kwargs) -> threading.Thread:
    """Starts a thread. The report receives its exception through `threading.excepthook`."""
    thread = threading.Thread(target=work, args=args, kwargs=kwargs, daemon=True)
    thread.start()
    return thread


def join(threads: list[threading.Thread]) -> None:
    for thread in threads:
        thread.join()
