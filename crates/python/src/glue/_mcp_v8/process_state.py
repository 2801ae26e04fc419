"""The global state that a script would not share with its caller if it were another process."""

import atexit
import fcntl
import logging
import os
import sys
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from types import ModuleType
from typing import Any

from . import figures, local_time, session_imports
from .callers import is_user_code
from .immediate_exit import exit_script

STREAMS = ("stdin", "stdout", "stderr")


class ProcessState:
    """Holds the script's state while its caller runs, and the caller's while the script runs."""

    def __init__(self, directory: str, environment: dict[str, str], descriptors: list[int]) -> None:
        self.exit_handlers: list[partial[object]] = []
        self._descriptors = list(map(os.dup, descriptors))
        # Each function stores its value, and returns the previous one.
        self._parts: list[tuple[Callable[[Any], object], object]] = [
            (_exchange_directory, directory),
            (_exchange_environment, environment),
            (local_time.exchange_zone, environment.get("TZ", "")),
            (_exchange_descriptors, self._descriptors),
            (_exchange_figures, {}),
            (_exchange_recursion_limit, sys.getrecursionlimit()),
            (session_imports.exchange, session_imports.ModuleSet({"__main__": ModuleType("__main__")}, {})),
        ]
        self.add(sys, argv=[""], path=[path for path in sys.path if path.startswith("/lib/")])
        self.add(sys, **dict.fromkeys([*STREAMS, *(f"__{name}__" for name in STREAMS)]), excepthook=sys.__excepthook__)
        self.add(warnings, filters=list(warnings.filters), showwarning=warnings.showwarning)
        # `logging.captureWarnings` keeps the previous function here.
        self.add(logging, _warnings_showwarning=vars(logging)["_warnings_showwarning"])
        self.add(logging.root, handlers=[], level=logging.WARNING)
        self.add(logging.root.manager, loggerDict={}, disable=logging.NOTSET)
        self.add(atexit, register=self._register, unregister=self._unregister)
        self.add(os, _exit=exit_script)

    def add(self, owner: object, **attributes: object) -> None:
        self._parts += [(partial(_exchange_attribute, owner, name), value) for name, value in attributes.items()]

    def switch(self) -> None:
        for stream in sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__:
            with suppress(Exception):
                stream.flush()  # type: ignore[union-attr]
        self._parts = [(exchange, exchange(value)) for exchange, value in self._parts]
        # This clears the loggers' caches.
        logging.root.setLevel(logging.root.level)

    def close(self) -> None:
        self._parts.clear()
        self.exit_handlers.clear()
        for descriptor in self._descriptors:
            os.close(descriptor)

    def _register(self, function: Callable[..., object], /, *args: object, **options: object) -> object:
        # A library stays loaded after the script.
        if is_user_code(sys._getframe().f_back):
            self.exit_handlers.append(partial(function, *args, **options))
        return function

    def _unregister(self, function: object) -> None:
        self.exit_handlers = [handler for handler in self.exit_handlers if handler.func != function]


def _exchange_attribute(owner: object, name: str, value: object) -> object:
    previous = getattr(owner, name, None)
    setattr(owner, name, value)
    return previous


def _exchange_directory(directory: str) -> str:
    previous = os.getcwd()
    os.chdir(directory if os.path.isdir(directory) else "/workspace")
    return previous


def _exchange_environment(variables: dict[str, str]) -> dict[str, str]:
    previous = dict(os.environ)
    os.environ.clear()
    # Installed packages stay, and so does the path to their shared libraries.
    os.environ.update(variables, LD_LIBRARY_PATH=previous.get("LD_LIBRARY_PATH", ""))
    return previous


def _exchange_descriptors(descriptors: list[int]) -> list[int]:
    for number, descriptor in enumerate(descriptors):
        # The script may have closed a standard stream.
        with suppress(OSError):
            descriptors[number] = fcntl.fcntl(number, fcntl.F_DUPFD, len(STREAMS))
        os.dup2(descriptor, number)
        if descriptors[number] != descriptor:
            os.close(descriptor)
    return descriptors


def _exchange_figures(managers: dict[int, object]) -> dict[int, object]:
    previous = figures.detach_open()
    figures.attach_open(managers)
    return previous


def _exchange_recursion_limit(limit: int) -> int:
    previous = sys.getrecursionlimit()
    sys.setrecursionlimit(limit)
    return previous
