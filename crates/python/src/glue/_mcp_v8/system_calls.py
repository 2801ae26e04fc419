"""Warns when the user's code calls a system function whose effect differs from that on Linux, and explains missing ones."""

import math
import os
import sys
import time
from collections.abc import Callable
from contextvars import ContextVar
from types import ModuleType
from typing import Any, NoReturn

from . import builtin_functions, cells, operations, runs
from .callers import is_user_code
from .operations import Operation

INHERITANCE = "Every file descriptor counts as inheritable in this sandbox, and no program inherits one."
ENVIRONMENT = "os.putenv and os.unsetenv do not affect the programs that this sandbox starts. Change os.environ instead."
WARNINGS = {
    "get_inheritable": INHERITANCE,
    "set_inheritable": INHERITANCE,
    "set_blocking": "os.set_blocking has no effect on files and pipes in this sandbox. A pipe has no size limit, and never blocks.",
    "putenv": ENVIRONMENT,
    "unsetenv": ENVIRONMENT,
    "pathconf": "os.pathconf returns constants in this sandbox, whatever the path.",
    "fpathconf": "os.fpathconf returns constants in this sandbox, whatever the file.",
}
FILE_TIME_WARNING = "os.utime has rounded a time, because this sandbox stores the times of files in milliseconds."
CPU_TIME_WARNING = "time.process_time measures elapsed time in this sandbox, so it includes waits."
PROCESS_TIMES_WARNING = "os.times does not measure anything in this sandbox. Use time.perf_counter."
PROCESS_ID_WARNING = (
    "A script or a call in a process pool has the process ids of its caller, because the sandbox has one process. "
    "For a unique name, use uuid.uuid4 or tempfile."
)
TIMERS = ("alarm", "setitimer")
TIMER_ADVICE = "this sandbox has no timer signals; use asyncio.timeout, subprocess.run(timeout=...), or the run's own time limit"

is_in_process_pool: ContextVar[bool] = ContextVar("is_in_process_pool", default=False)
# The cell and the number of operations at the last reading of the CPU time.
_last_reading: tuple[str, int] | None = None


def install() -> None:
    for name, warning in WARNINGS.items():
        _warn_if(os, name, warning, lambda *_args, **_options: True)
    for name in "getpid", "getppid", "getpgid", "getpgrp", "getsid":
        _warn_if(os, name, PROCESS_ID_WARNING, _acts_as_another_process)
    _warn_if(os, "utime", FILE_TIME_WARNING, _has_fine_times)
    _replace_process_clock()
    for name in "process_time", "process_time_ns":
        _warn_if(time, name, CPU_TIME_WARNING, _has_waited)
    _warn_if(os, "times", PROCESS_TIMES_WARNING, lambda: True)
    builtin_functions.replace(math, "fma", _fused_multiply_add)


def _replace_process_clock() -> None:
    """The C library counts the monotonic clock's microseconds in 32 bits, so it fails 36 minutes after a template's setup."""
    monotonic, monotonic_ns, clock_info = time.monotonic, time.monotonic_ns, time.get_clock_info

    def process_time() -> float:
        return monotonic()

    def process_time_ns() -> int:
        return monotonic_ns()

    def get_clock_info(name: Any, /) -> object:
        return clock_info("monotonic" if name == "process_time" else name)

    for function in process_time, process_time_ns, get_clock_info:
        builtin_functions.replace(time, function.__name__, function)


def _warn_if(module: ModuleType, name: str, warning: str, differs: Callable[..., bool]) -> None:
    original = getattr(module, name)

    def call(*args: object, **options: object) -> object:
        result = original(*args, **options)
        if is_user_code(sys._getframe().f_back) and differs(*args, **options):
            runs.current.warn_once(warning)
        return result

    replacement = builtin_functions.replace(module, name, call)
    capabilities: set[Any]
    for capabilities in os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks:
        if original in capabilities:
            capabilities.add(replacement)


def _acts_as_another_process(*_args: object) -> bool:
    return operations.active_script is not None or is_in_process_pool.get()


def _has_fine_times(_path: object = None, times: Any = None, *, ns: Any = (), **_options: object) -> bool:
    microseconds = [round(secs * 1e6) for secs in times or ()] + [round(nanos / 1000) for nanos in ns]
    return any(value % 1000 for value in microseconds)


def _has_waited() -> bool:
    global _last_reading
    previous, _last_reading = _last_reading, (cells.next_name, Operation.started_count)
    return previous not in (None, _last_reading)


def _fused_multiply_add(x: float, y: float, z: float, /, *, _original: Callable[..., float] = math.fma) -> float:
    """The C library loses the sign of a product that underflows."""
    result = _original(x, y, z)
    return float(x) * float(y) if result == 0 and float(z) == 0 and float(x) and float(y) else result


def patch_fcntl(module: Any) -> None:
    _warn_if(module, "fcntl", INHERITANCE, lambda _descriptor, command, *_args: command in (module.F_GETFD, module.F_SETFD))


def patch_signal(module: Any) -> None:
    """The timers stay missing, because libraries check for them."""

    def explain(name: str) -> NoReturn:
        advice = f": {TIMER_ADVICE}" if name in TIMERS else ""
        raise AttributeError(f"module 'signal' has no attribute {name!r}{advice}", name=name, obj=module)

    def pause() -> NoReturn:
        """The C library returns at once."""
        raise RuntimeError("signal.pause would never end, because this sandbox receives no signals; use time.sleep, or signal() in a task")

    pause.__module__ = explain.__module__ = module.__name__
    vars(module).update(pause=pause, __getattr__=explain)
