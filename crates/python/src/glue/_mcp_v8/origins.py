"""Tells the clean-up of a cancelled task from its other code, because the node lets only clean-up have side effects.

The stack shows whether code runs in a `finally` block or in the exit of a `with`. A context variable marks the asyncio
tasks and callbacks that such code schedules.
"""

import ast
import dis
import linecache
import sys
from asyncio import CancelledError
from bisect import bisect_right
from contextvars import Context, ContextVar, copy_context
from traceback import walk_tb
from types import CodeType, FrameType

from . import cells, runs

# The instructions with which a frame waits, after `GET_AWAITABLE`, and that one's argument after `__aexit__`.
_AWAITING = frozenset(("LOAD_CONST", "SEND", "YIELD_VALUE", "RESUME", "CLEANUP_THROW"))
_AFTER_AEXIT = 2
# Their `finally` blocks may schedule work that is no clean-up.
_RUNTIME_PACKAGES = ("_mcp_v8.", "asyncio.", "pyodide.")

type Position = tuple[int, int]
type Block = tuple[Position, Position]

# Whether code is clean-up, or else the library function on whose clean-up that depends. Such clean-up may start the next
# job of a queue, so it ends where that function is entered again.
type Mark = bool | CodeType

_scheduler: ContextVar[Mark] = ContextVar("scheduling_cleanup", default=False)
_instructions: dict[CodeType, list[dis.Instruction]] = {}
# For each file, its `finally` blocks with the line of each one's `try`.
_finally_blocks: dict[str, list[tuple[int, Block]]] = {}


def watch_cleanup() -> None:
    runs.current.is_cancelling = True


def is_in_cleanup() -> bool:
    return _find_mark() is not False


def _find_mark() -> Mark:
    inherited = _scheduler.get()
    if inherited is True:
        return True
    found: Mark = False
    entered: set[CodeType] = set()
    frame: FrameType | None = sys._getframe().f_back
    while frame is not None:
        code = frame.f_code
        if _is_cleaning_up(frame):
            if not _is_library(code):
                return True
            if code not in entered:
                found = code
        entered.add(code)
        frame = frame.f_back
    return found or (inherited not in entered and inherited)


def _is_library(code: CodeType) -> bool:
    return code.co_filename.startswith("/lib/") or "/site-packages/" in code.co_filename


def keep_origin(context: Context | None) -> Context | None:
    """Returns the context in which a task or callback that the running code schedules must run."""
    mark = runs.current.is_cancelling and _find_mark()
    if mark is False:
        return context
    marked = copy_context() if context is None else context.copy()
    marked.run(_scheduler.set, mark)
    return marked


def _is_cleaning_up(frame: FrameType) -> bool:
    code = frame.f_code
    if not code.co_exceptiontable or str(frame.f_globals.get("__name__")).startswith(_RUNTIME_PACKAGES):
        return False
    # Libraries also use `finally` and `with` in their ordinary work, for example to flush a query.
    if _is_library(code) and not _is_unwound_by_cancellation(frame):
        return False
    if code not in _instructions:
        _instructions[code] = list(dis.get_instructions(code))
    instructions = _instructions[code]
    index = bisect_right(instructions, frame.f_lasti, key=lambda instruction: instruction.offset) - 1
    return index >= 0 and (_is_leaving_with(instructions, index) or _is_in_finally(code, instructions[index]))


def _is_unwound_by_cancellation(frame: FrameType) -> bool:
    error = sys.exception()
    seen: set[int] = set()
    while error is not None and id(error) not in seen:
        if isinstance(error, CancelledError) and any(passed is frame for passed, _line in walk_tb(error.__traceback__)):
            return True
        seen.add(id(error))
        error = error.__context__
    return False


def _is_leaving_with(instructions: list[dis.Instruction], index: int) -> bool:
    """Both ends of a `with` have the same position in the source, so only the bytecode tells them apart."""
    current = instructions[index]
    if current.opname == "CALL":
        # The compiler's three arguments have the position of its call, unlike those that the source passes.
        arguments = instructions[max(index - 3, 0) : index]
        return current.arg == 3 and all(it.argrepr == "None" and it.positions == current.positions for it in arguments)
    while index > 0 and instructions[index].opname in _AWAITING:
        index -= 1
    awaited = instructions[index]
    return current.opname == "WITH_EXCEPT_START" or (awaited.opname == "GET_AWAITABLE" and awaited.arg == _AFTER_AEXIT)


def _is_in_finally(code: CodeType, instruction: dis.Instruction) -> bool:
    """The compiler leaves no trace of a `finally` block on the path without an exception, so this needs the source."""
    positions = instruction.positions
    if positions is None or positions.lineno is None:
        return False
    if code.co_filename not in _finally_blocks:
        _finally_blocks[code.co_filename] = _read_finally_blocks(code.co_filename)
    position = (positions.lineno, positions.col_offset or 0)
    # A function that is only defined in the block is no clean-up.
    defined = None if code.co_name == "<module>" else code.co_firstlineno
    return any(
        start <= position <= end and (defined is None or defined <= try_line)
        for try_line, (start, end) in _finally_blocks[code.co_filename]
    )


def _read_finally_blocks(filename: str) -> list[tuple[int, Block]]:
    source = "".join(cells.sources.get(filename) or linecache.getlines(filename))
    if "finally" not in source:
        return []
    try:
        tree = cells.parse(source, filename)
    except SyntaxError:
        return []
    blocks = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Try | ast.TryStar) and node.finalbody:
            first, last = node.finalbody[0], node.finalbody[-1]
            blocks.append((node.lineno, ((first.lineno, first.col_offset), (last.end_lineno or 0, last.end_col_offset or 0))))
    return blocks
