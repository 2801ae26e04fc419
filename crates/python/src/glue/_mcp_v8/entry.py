"""The functions that main.js calls. They exchange only strings and numbers, because proxies are slow."""

import builtins
import json
import sys
from contextlib import suppress
from contextvars import Context
from io import FileIO, TextIOWrapper
from types import CoroutineType, SimpleNamespace
from typing import Any, TextIO

from . import (
    bridge,
    bytecode,
    cells,
    contents_hash,
    event_loop,
    exits,
    figures,
    hooks,
    integers,
    open_files,
    packages,
    randomness,
    runs,
    session_imports,
    texts,
    tracebacks,
    values,
)
from .cancellation import advance_cancellation, cancel
from .event_loop import awaiting_frames, run_callback
from .origins import is_in_cleanup, watch_cleanup
from .randomness import reseed

__all__ = [
    "SOURCES_ADDRESS",
    "advance_cancellation",
    "awaiting_frames",
    "cancel",
    "install",
    "is_in_cleanup",
    "pause",
    "reseed",
    "resume",
    "run",
    "run_callback",
    "settle_files",
    "variables",
    "watch_cleanup",
]

SOURCES_ADDRESS = id(cells.sources)
VARIABLES_MAX = 10_000
VARIABLE_BYTES_MAX = 16_384
DETACHED_VALUES_MAX = 10_000

_namespace = vars(sys.modules["__main__"])
_builtins = vars(builtins)
_stdout = sys.stdout
_stderr = sys.stderr
_encode = json.JSONEncoder(ensure_ascii=False, check_circular=False).encode
# Holds settings such as the precision of `decimal`, which must outlast a run.
_context = Context()
# The paused program, with the input and figures that other runs must not see.
_paused: tuple[runs.Run, object, dict[int, object]] | None = None


def install() -> None:
    _namespace.pop("_pyodide_core", None)
    _namespace["input"] = None
    _builtins.update(display=display, exit=sys.exit, quit=sys.exit)
    for module in hooks, cells, event_loop, packages, randomness, integers, figures, texts, exits, bridge:
        module.install()
    # Last, so that loading the interpreter asks the node for no bytecode.
    bytecode.install()


def display(*objects: object, raw: bool = False, display_id: object = None, **_options: object) -> object:
    """Adds figures and images to the run's pictures, and prints other values."""
    for value in objects:
        if not figures.show(value):
            print(value if raw else texts.describe(value, runs.current.result_bytes_max)[0])
    return SimpleNamespace(display=display, update=display) if display_id else None


def run(source: str, input_json: str | None, result_bytes_max: int, is_last_run: bool = False) -> str | None:
    """Returns a `Reply` of host.d.ts as JSON, or None if there is nothing to report."""
    if runs.current.is_active:
        # The worker has ended the previous run while it was suspended.
        _leave_scripts(runs.current)
        event_loop.abandon_leftovers(runs.current)
        figures.discard()
        _set_aside(runs.current)
    state = runs.current = runs.Run(result_bytes_max, _context)
    state.is_active = True
    state.is_last = is_last_run
    state.resource_counts = exits.count_resources()
    state.variable_count = len(_namespace)
    cell = cells.next_name
    try:
        try:
            if input_json is not None:
                _set_input(state, json.loads(input_json))
            value = _evaluate(source, state)
        finally:
            if state.tasks or state.failed_tasks:
                event_loop.end_run(state)
            session_imports.warn_of_changes()
        reply = _context.run(_describe_result, value, state)
    except BaseException as error:
        reply = {"error": tracebacks.describe(error, cell, is_compiled=bool(state.code))}
        # The error matters more than the images, for which memory may be lacking.
        if isinstance(error, Exception) and not isinstance(error, MemoryError):
            with suppress(Exception):
                _context.run(figures.show_remaining, None)
        with suppress(Exception):
            reply |= figures.take()
        figures.discard()
    finally:
        value = None
        # Every run makes these checks, because a fork would pay for code that its template has not executed.
        may_need_exit = exits.count_resources() != state.resource_counts or "__del__" in source or state.has_exit_handlers
        if may_need_exit and state.is_last:
            _context.run(exits.end_if_needed, state, source)
        state.is_active = False
        _remove_input(state)
        _flush_output()
    if state.warnings:
        reply = (reply or {"text": "None"}) | {"warnings": state.warnings}
    return None if reply is None else _encode(reply)


def settle_files(has_new_files: bool) -> str:
    """Follows a run that has left files open for writing. Returns the further warnings, and whether buffers remain."""
    state = runs.current
    state.warnings = []
    if state.is_last and has_new_files:
        _context.run(exits.end, state)
    is_buffered = open_files.flush_all(has_new_files=has_new_files)
    _flush_output()
    return _encode({"isBuffered": is_buffered, "warnings": state.warnings})


def pause() -> None:
    global _paused
    state = runs.current
    _leave_scripts(state)
    data = state.input if _namespace.get("input") is state.input else None
    _paused = (state, data, figures.detach_open())
    _set_aside(state)
    _flush_output()


def resume(is_last_run: bool) -> None:
    global _paused, _context
    assert _paused is not None
    state, data, open_figures = _paused
    _paused = None
    runs.current = state
    state.is_active = True
    state.is_last &= is_last_run
    _context = state.context
    figures.attach_open(open_figures)
    if data is not None:
        _set_input(state, data)
    for switch in state.script_switches:
        switch()


def _leave_scripts(state: runs.Run) -> None:
    for switch in reversed(state.script_switches):
        switch()


def _set_aside(state: runs.Run) -> None:
    global _context
    state.is_active = False
    # A suspended run has not left its context, so no other run can enter it.
    _context = _context.copy()
    _remove_input(state)
    cells.retain()


def _evaluate(source: str, state: runs.Run) -> object:
    # Python shows a warning once for each line number of a module, and all cells share one module.
    _namespace.pop("__warningregistry__", None)
    statements, expression = state.code = cells.compile_cell(source)
    packages.obey_metadata(source)
    try:
        if cells.is_async(statements) or cells.is_async(expression):
            value = event_loop.run_top_level(cells.evaluate_async(statements, expression, _namespace), _context)
        else:
            if statements:
                _context.run(eval, statements, _namespace)
            value = _context.run(eval, expression, _namespace) if expression else None
        return event_loop.run_top_level(value, _context) if type(value) is CoroutineType else value
    except SystemExit as request:
        if request.code is None or request.code == 0:
            return None
        raise


def _describe_result(value: object, state: runs.Run) -> dict[str, object] | None:
    # Drawing a figure changes the text of its parts.
    text, is_truncated = ("None", False) if value is None else texts.describe(value, state.result_bytes_max)
    figures.show_remaining(value)
    images = figures.take()
    if value is None and not images:
        return None
    reply: dict[str, object] = {"text": text}
    if value is not None:
        _builtins["_"] = _detached(value)
        try:
            if (encoded := values.result_json(value, state.result_bytes_max, state.warnings)) is not None:
                reply["json"] = encoded
        except values.TooLargeError:
            is_truncated = True
    if is_truncated:
        reply["isTruncated"] = True
    return reply | images


def _detached(value: Any) -> object:
    """Copies a small result such as `df.sort_values(…).tail()`, because a view would keep a large temporary in the session."""
    kind = type(value)
    if kind.__name__ not in ("ndarray", "Series", "DataFrame") or kind.__module__ not in ("numpy", "pandas"):
        return value
    if value.size > DETACHED_VALUES_MAX or id(value) in map(id, _namespace.values()):
        return value
    copy = value.copy()
    if kind.__module__ == "pandas":
        copy.index = value.index.copy(deep=True)
    return copy


def _set_input(state: runs.Run, data: object) -> None:
    state.shadowed_input = _namespace.get("input")
    state.input = _namespace["input"] = data


def _remove_input(state: runs.Run) -> None:
    if _namespace.get("input") is state.input:
        _namespace["input"] = state.shadowed_input
    state.input = state.shadowed_input = None


def _flush_output() -> None:
    global _stdout, _stderr
    _stdout = _flush("stdout", _stdout)
    _stderr = _flush("stderr", _stderr)


def _flush(name: str, original: TextIO) -> TextIO:
    """Returns the stream, or a new one if the code has closed it. Otherwise no later run could print."""
    current = getattr(sys, name, None)
    is_usable = _try_flush(original)
    is_current_usable = is_usable if current is original else _try_flush(current)
    if not is_usable:
        original = TextIOWrapper(FileIO(f"/dev/{name}", "w"), "utf-8", "backslashreplace", write_through=True)
        setattr(sys, f"__{name}__", original)
    if not is_current_usable:
        setattr(sys, name, original)
    return original


def _try_flush(stream: Any) -> bool:
    """Returns False if the stream is closed. The user's replacement may lack `flush` or fail in other ways."""
    try:
        stream.flush()
    except Exception as error:
        return not isinstance(error, ValueError | OSError)
    return True


def variables(with_hashes: bool) -> str:
    def is_listed(name: str, value: object) -> bool:
        if name.startswith("__") and name.endswith("__"):
            return with_hashes and name not in contents_hash.MODULE_ATTRIBUTES
        return name != "input" or value is not None

    listed = [(name, value) for name, value in _namespace.items() if isinstance(name, str) and is_listed(name, value)][:VARIABLES_MAX]
    # Before the texts, because a `__repr__` can change values.
    hashes = contents_hash.hash_values(value for _, value in listed) if with_hashes else [{}] * len(listed)
    rows = zip(listed, hashes, strict=True)
    return _encode([{"name": name, "text": texts.describe_variable(value, VARIABLE_BYTES_MAX), **hashed} for (name, value), hashed in rows])
