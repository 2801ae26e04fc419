"""The durable waits: `sleep`, `signal` and `time.sleep`."""

import json
import time
from datetime import datetime, timedelta
from types import ModuleType
from typing import Any

from pyodide.ffi import can_run_sync

from . import builtin_functions, call_sites, operations
from .hooks import after_import
from .operations import Failure, Operation, block
from .timers import Timer

type Duration = float | str | timedelta | datetime

DURATION_FORMS = 'pass seconds, a timedelta, a datetime, or a string such as "90s" or "1h 30m" with the units ms, s, m, h, d, w'

_busy_sleep = time.sleep


def sleep(duration: Duration, *, wait: bool | None = None) -> Any:
    """Waits for seconds, a timedelta or a string such as "3d", or until a datetime. It may be awaited."""

    def convert_failure(failure: Failure) -> Exception:
        if failure.name == "TypeError":
            return ValueError(f"sleep: {duration!r} is not a valid time; {DURATION_FORMS}")
        return failure.to_exception()

    request = _to_javascript(duration)
    return call_sites.call(lambda: Operation("sleep", request, convert_failure=convert_failure), wait)


def signal(
    name: str,
    *,
    question: str | None = None,
    schema: object = None,
    timeout: Duration | None = None,
    wait: bool | None = None,
) -> Any:
    """Waits for a JSON value that is sent to the task. It may be awaited."""
    fields = {"name": name, "question": question, "schema": schema, "timeout": None if timeout is None else _to_javascript(timeout)}
    request = {key: value for key, value in fields.items() if value is not None}
    return call_sites.call(lambda: Operation("signal", request, convert=_receive_signal), wait)


def _receive_signal(reply: str) -> object:
    Timer.signals_received += 1
    return json.loads(reply).get("value")


def _to_javascript(duration: Duration) -> float | str:
    if isinstance(duration, str):
        return duration
    if isinstance(duration, datetime):
        return (duration.timestamp() - time.time()) * 1000
    if isinstance(duration, timedelta):
        return duration.total_seconds() * 1000
    if not hasattr(duration, "__float__"):
        raise TypeError(f"{duration!r} is not a valid time; {DURATION_FORMS}")
    return float(duration) * 1000


def _time_sleep(seconds: float, /) -> None:
    if not hasattr(seconds, "__float__") and not hasattr(seconds, "__index__"):
        raise TypeError(f"'{type(seconds).__name__}' object cannot be interpreted as an integer or float")
    if not float(seconds) >= 0:
        raise ValueError("sleep length must be non-negative")
    if (script := operations.active_script) is not None and script.end_time is not None:
        # The worker refuses a sleep beyond the run's time limit, but the script's own limit will end this one.
        seconds = min(float(seconds), max(script.end_time - time.time(), 0) + 1)
    if can_run_sync():
        block(Operation("sleep", float(seconds) * 1000))
    else:
        _busy_sleep(seconds)


class SignalModule(ModuleType):
    """Keeps `signal(...)` working after `import signal` has hidden the built-in."""

    __call__ = staticmethod(signal)


def install() -> None:
    builtin_functions.replace(time, "sleep", _time_sleep)
    after_import("signal", lambda module: setattr(module, "__class__", SignalModule))
