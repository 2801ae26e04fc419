"""Errors that name an alternative to threads, processes and sockets.

Only the operation that cannot work fails, and with the exception type that libraries expect when they probe for it.
Imports, locks and unconnected sockets keep working.
"""

import errno
from collections.abc import Callable
from functools import partial
from types import ModuleType
from typing import NoReturn

from .hooks import after_import

type ErrorFactory = Callable[[], Exception]

SOCKETS_MESSAGE = "listening and datagram sockets are not available in this sandbox; for HTTP, use urllib.request, requests or httpx"
THREADS = partial(RuntimeError, "can't start new thread: this sandbox has no threads; use a loop, ThreadPoolExecutor or asyncio.gather")
PROCESSES = partial(OSError, errno.ENOTSUP, "this sandbox has no processes; use a loop, multiprocessing.Pool, or several tasks")
POPEN = partial(OSError, errno.ENOTSUP, "background processes are not available in Python; use subprocess.run, or a bash run")
SOCKETS = partial(OSError, errno.ENOTSUP, SOCKETS_MESSAGE)
STREAMS = partial(OSError, errno.ENOTSUP, "asyncio's sockets are not available in this sandbox; use a blocking driver, or httpx for HTTP")

REFUSED: dict[str, dict[str, ErrorFactory]] = {
    "_thread": dict.fromkeys(["start_new_thread", "start_joinable_thread"], THREADS),
    "threading": {"_start_joinable_thread": THREADS},
    "os": {"fork": PROCESSES},
    "multiprocessing.process": {"BaseProcess.start": PROCESSES},
    "multiprocessing.context": dict.fromkeys(["BaseContext.Manager", "BaseContext.Queue"], PROCESSES),
    "subprocess": {"Popen.__init__": POPEN},
    "pyodide.webloop": {
        **dict.fromkeys(["WebLoop.subprocess_exec", "WebLoop.subprocess_shell"], POPEN),
        **dict.fromkeys(["WebLoop.create_connection", "WebLoop.sock_connect"], STREAMS),
        "WebLoop.create_server": SOCKETS,
    },
    "socket": {f"socket.{method}": SOCKETS for method in ("bind", "listen", "sendmsg", "sendto")},
}


def install() -> None:
    for name in REFUSED:
        after_import(name, _patch)


def _patch(module: ModuleType) -> None:
    for path, create_error in REFUSED[module.__name__].items():
        owner, _, name = path.rpartition(".")
        target = getattr(module, owner) if owner else module
        # Adding a missing function would mislead code that checks for it.
        if hasattr(target, name):
            setattr(target, name, _refusal(create_error))


def _refusal(create_error: ErrorFactory) -> Callable[..., NoReturn]:
    def refuse(*_args: object, **_options: object) -> NoReturn:
        raise create_error()

    return refuse
