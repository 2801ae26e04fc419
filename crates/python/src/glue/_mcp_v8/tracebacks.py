"""Describes an exception as CPython would, without the frames of the glue."""

import linecache
import os
import re
import sys
from collections import deque
from traceback import StackSummary, TracebackException, extract_tb, walk_tb
from types import TracebackType

from _mcp_v8_core import directory_hint

from . import cells, packages, runs, texts

# The number of frames to keep at each end of a traceback. Together they cover the default recursion limit.
END_FRAMES_MAX = 500
MESSAGE_BYTES_MAX = 8192
STACK_BYTES_MAX = 16_384

_STANDARD_LIBRARY = os.path.dirname(os.path.dirname(re.__file__))
_HIDDEN_PREFIXES = (os.path.dirname(__file__), f"{_STANDARD_LIBRARY}/pyodide/", f"{_STANDARD_LIBRARY}/_pyodide/", "<frozen importlib")
# Pyodide adds the frames of a JavaScript error to the traceback.
_HIDDEN_SUFFIXES = (".js", ".mjs")


def describe(error: BaseException, cell: str, *, is_compiled: bool) -> dict[str, object]:
    """Returns a `RunError` of host.d.ts."""
    summary = _summarize(error)
    message = str(summary)
    description: dict[str, object] = {"kind": "thrown", "name": type(error).__name__}
    lines = cells.sources.get(cell, [])
    hint = None
    if isinstance(error, SyntaxError) and not is_compiled:
        description["kind"] = "syntax"
        message = error.msg
        if error.lineno and error.lineno <= len(lines):
            description |= {"line": error.lineno, "column": max(error.offset or 1, 1)}
            summary.text = summary.text or lines[error.lineno - 1]
            hint = _syntax_hint(lines[error.lineno - 1].strip())
    else:
        hint = _directory_hint(error) or _import_hint(error) or _similar_name_hint(error)
        hint = hint or _path_hint(error) or _await_hint(error, summary.stack)
        if isinstance(error, MemoryError):
            hint = "Delete large variables, process the data in parts, or raise `memory_mb`, whose maximum is --memory-mb-max."
        if isinstance(error, NameError) and error.name == "__file__":
            hint = "Submitted code runs like a notebook cell. Use paths relative to /workspace, the working directory."
        if isinstance(error, NameError) and error.name in cells.absent_variables:
            hint = cells.absent_variables[error.name]
        frame = next((frame for frame in reversed(summary.stack) if frame.filename == cell), None)
        if frame and frame.lineno and frame.lineno <= len(lines):
            line = lines[frame.lineno - 1].encode()
            start = frame.colno or 0
            description |= {"line": frame.lineno, "column": len(line[:start].decode(errors="ignore")) + 1}
            if isinstance(error, TypeError) and frame is summary.stack[-1] and line.startswith(b"input(", start):
                hint = "`input` holds the request's input data. A run cannot prompt for text."
    stack = "".join(summary.format()).rstrip()
    suffix = f"\n{hint}" if hint else ""
    description["message"] = texts.cut(message + suffix if message else suffix.lstrip(), MESSAGE_BYTES_MAX)[0]
    description["stack"] = texts.cut(stack + suffix, STACK_BYTES_MAX)[0]
    return description


def _summarize(error: BaseException) -> TracebackException:
    root = TracebackException.from_exception(error, limit=0, compact=True)
    pending: list[tuple[TracebackException | None, BaseException | None]] = [(root, error)]
    while pending:
        summary, exception = pending.pop()
        if summary is None or exception is None:
            continue
        summary.stack = _visible_frames(exception.__traceback__)
        pending += [(summary.__cause__, exception.__cause__), (summary.__context__, exception.__context__)]
        if isinstance(exception, BaseExceptionGroup):
            pending += zip(summary.exceptions or (), exception.exceptions, strict=False)
    return root


def _visible_frames(entry: TracebackType | None) -> StackSummary:
    outermost: list[TracebackType] = []
    innermost: deque[TracebackType] = deque(maxlen=END_FRAMES_MAX)
    while entry is not None:
        file = entry.tb_frame.f_code.co_filename
        if not file.startswith(_HIDDEN_PREFIXES) and not file.endswith(_HIDDEN_SUFFIXES):
            (outermost if len(outermost) < END_FRAMES_MAX else innermost).append(entry)
        entry = entry.tb_next
    visible = None
    for kept in reversed([*outermost, *innermost]):
        visible = TracebackType(visible, kept.tb_frame, kept.tb_lasti, kept.tb_lineno or 0)
    return extract_tb(visible)


def _syntax_hint(line: str) -> str | None:
    if re.match(r"%%?[a-z]", line):
        from .magics import COMMANDS

        return f"Only these magic commands are supported: {' '.join(sorted(name for name in COMMANDS if name.startswith('%')))}."
    if re.match(r"return\b", line):
        return "The result of a run is its last expression, without `return`."
    return None


def _await_hint(error: BaseException, stack: StackSummary) -> str | None:
    """Keeps the caller from repeating a blocking tool call whose result it has tried to await."""
    if not isinstance(error, TypeError) or not stack:
        return None
    innermost = stack[-1]
    line = linecache.getline(innermost.filename, innermost.lineno or 0).encode()
    is_await = line.startswith(b"await ", innermost.colno or 0) or innermost.filename.endswith("/asyncio/tasks.py")
    files = {frame.filename for frame in stack}
    if not is_await or not any(re.search(r"\btools[.\[]", text) for file in files for text in cells.sources.get(file, ())):
        return None
    return 'If this value came from a tool, that call has already run and returned. To get a future, pass the option {"wait": False}.'


def _import_hint(error: BaseException) -> str | None:
    # A library often raises its own ImportError for a missing optional dependency.
    for candidate in (error, error.__cause__, error.__context__) if isinstance(error, ImportError) else ():
        if isinstance(candidate, ImportError) and (advice := packages.driver_advice(candidate.name or _raising_module(candidate))):
            return advice
        if isinstance(candidate, ModuleNotFoundError) and candidate.name and "." not in candidate.name:
            if candidate.name in sys.stdlib_module_names:
                return "This module of the standard library is not available in WebAssembly."
            return runs.current.import_failures.get(candidate.name) or packages.advice()
    # pandas sometimes drops the cause, and only names the package.
    messages = [argument for argument in error.args if isinstance(argument, str)]
    return "\n".join(failure for module, failure in runs.current.import_failures.items() if any(module in text for text in messages))


def _raising_module(error: BaseException) -> str:
    modules = [str(frame.f_globals.get("__name__")) for frame, _ in walk_tb(error.__traceback__)]
    return modules[-1] if modules else ""


def _directory_hint(error: BaseException) -> str | None:
    if isinstance(error, ModuleNotFoundError) and error.name:
        text = f"'{error.name}.py' '{error.name}/__init__.py'"
    elif isinstance(error, OSError) and isinstance(error.filename, str | os.PathLike):
        text = f"'{os.fsdecode(error.filename)}'" if isinstance(error, FileNotFoundError) else ""
    else:
        # NumPy and pandas name the file only in the message.
        text = " ".join(part for part in error.args if isinstance(part, str)) if type(error) in (OSError, FileNotFoundError) else ""
    hint = directory_hint(text) if text else None
    return hint and f"{hint[0].upper()}{hint[1:]}."


def _similar_name_hint(error: BaseException) -> str | None:
    if not isinstance(error, FileNotFoundError) or not isinstance(error.filename, str | os.PathLike):
        return None
    from .similar_names import hint

    return hint(os.fsdecode(error.filename))


def _path_hint(error: BaseException) -> str | None:
    path = error.filename if isinstance(error, OSError) else None
    if not isinstance(path, str) or not path.startswith("/") or os.path.realpath(path).startswith(("/workspace", "/tmp", "/lib/")):
        return None
    is_in_mount = path.startswith("/mnt/") and os.path.isdir("/".join(path.split("/")[:3]))
    return None if is_in_mount else "The session's files are in /workspace, the working directory."
