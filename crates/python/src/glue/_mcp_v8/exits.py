"""Ends a script, or a run that no other can follow, as a process ends: with exit handlers and finalizers."""

import atexit
import builtins
import gc
import logging
import sys
from collections.abc import Callable, Iterable
from functools import wraps
from types import FunctionType, ModuleType
from typing import Any
from weakref import finalize

from . import open_files, runs, session_imports

# CPython's type stubs omit these.
_atexit: Any = atexit
_logging_handlers: list[Any] = vars(logging)["_handlerList"]
_finalizers: dict[Any, Any] = vars(finalize)["_registry"]

type Variable = tuple[dict[str, Any], str]


def install() -> None:
    register = _atexit.register

    @wraps(register)
    def register_for_run(function: Callable[..., object], /, *args: object, **options: object) -> object:
        state = runs.current
        if state.is_last and not state.has_exit_handlers:
            # What a template has created belongs to all its runs.
            _atexit._clear()
            state.has_exit_handlers = True
        return register(function, *args, **options)

    vars(atexit)["register"] = register_for_run


def count_resources() -> tuple[int, int, int]:
    """The numbers of logging handlers, finalizers and modules. Most runs add none, and then have nothing to finalize."""
    return len(_logging_handlers), len(_finalizers), len(sys.modules)


def end_if_needed(state: runs.Run, source: str) -> None:
    """main.js looks for open files afterwards."""
    has_handlers = state.has_exit_handlers or count_resources()[:2] != state.resource_counts[:2]
    if has_handlers or "__del__" in source or session_imports.mentions(b"__del__"):
        end(state)


def end(state: runs.Run) -> None:
    """Finalizes only what this run has added to its template."""
    handler_count, finalizer_count, module_count = state.resource_counts
    if state.has_exit_handlers:
        _atexit._run_exitfuncs()
    state.is_last = False
    run_library_handlers(handler_count, finalizer_count)
    vars(builtins).pop("_", None)
    modules = [module for module in list(sys.modules.values())[module_count:] if session_imports.is_from_session(module)]
    release([*variables_of(modules), *variables_of([sys.modules["__main__"]])[state.variable_count :]])


def run_library_handlers(handler_count: int, finalizer_count: int) -> None:
    """`logging` and `weakref` register with `atexit` only once, so this does their work for the entries after these counts."""
    for finalizer in reversed(list(_finalizers)[finalizer_count:]):
        if finalizer.atexit:
            try:
                finalizer()
            except Exception as error:
                sys.excepthook(type(error), error, error.__traceback__)
    logging.shutdown(_logging_handlers[handler_count:])


def variables_of(modules: Iterable[ModuleType]) -> list[Variable]:
    return [(vars(module), name) for module in modules for name in vars(module)]


def release(variables: list[Variable]) -> None:
    """Releases the latest first. A finalizer of the user's needs the other variables, and the functions most of all."""
    stages: tuple[list[Variable], ...] = ([], [], [])
    for namespace, name in reversed(variables):
        kind = type(namespace.get(name))
        if not str(name).startswith("__") and not issubclass(kind, ModuleType):
            has_finalizer = type(getattr(kind, "__del__", None)) is FunctionType
            stages[0 if has_finalizer else 2 if issubclass(kind, type | FunctionType) else 1].append((namespace, name))
    for stage in stages:
        for namespace, name in stage:
            namespace[name] = None
    # The collector can close a file before the text that wraps it.
    if paths := open_files.writable_paths():
        open_files.flush(open_files.find_buffered(paths))
    gc.collect()
