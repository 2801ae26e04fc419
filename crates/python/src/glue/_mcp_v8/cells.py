"""Compiles the code of a run, called a cell, and keeps its source for tracebacks and `inspect`."""

import ast
import inspect
import linecache
import re
import sys
from io import StringIO
from types import CodeType, FunctionType
from typing import Any

PREFIX = "<cell-"

_PARSE_FLAGS = ast.PyCF_ONLY_AST | ast.PyCF_ALLOW_TOP_LEVEL_AWAIT
_BARE_MAGICS = ("cat", "cd", "ls", "mkdir", "pwd", "who", "whos")
_original_getfile = inspect.getfile
_original_updatecache = linecache.updatecache

sources: dict[str, list[str]] = {}
# Why each variable was not carried to this engine. crates/runs/src/carry/python/ writes this and `sources`.
absent_variables: dict[str, str] = {}
# The next cell replaces one whose code cannot outlive its run, so that small runs do not make a session grow.
next_name = f"{PREFIX}1>"


def install() -> None:
    inspect.getfile = _getfile
    linecache.updatecache = _updatecache


def retain() -> None:
    """Keeps the source of the latest cell."""
    global next_name
    next_name = f"{PREFIX}{len(sources) + 1}>"


def forget_all() -> None:
    sources.clear()
    linecache.clearcache()
    retain()


def compile_cell(source: str) -> tuple[CodeType | None, CodeType | None]:
    """Returns the code of the statements, and of the final expression that gives the result."""
    name = next_name
    source = source.removeprefix("\ufeff")
    if "\n" in source or "\r" in source:
        lines = StringIO(source if source.endswith("\n") else source + "\n", newline=None).readlines()
    else:
        lines = [source + "\n"]
    sources[name] = lines
    linecache.cache[name] = (len(source), None, lines, name)
    return compile_lines(lines, name)


def compile_lines(lines: list[str], name: str) -> tuple[CodeType | None, CodeType | None]:
    if len(lines) == 1 and lines[0].startswith(_BARE_MAGICS) and _lacks_percent_sign(lines[0]):
        lines = [f"%{lines[0]}"]
    tree = parse("".join(lines), name)
    body = tree.body
    last = body.pop() if body and type(body[-1]) is ast.Expr and not _has_semicolon(body[-1], lines) else None
    statements = compile(tree, name, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT) if body else None
    expression = compile(ast.Expression(last.value), name, "eval", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT) if last else None
    if _can_outlive_run(statements) or _can_outlive_run(expression):
        retain()
    return statements, expression


def is_async(code: CodeType | None) -> bool:
    return code is not None and code.co_flags & inspect.CO_COROUTINE != 0


async def evaluate_async(statements: CodeType | None, expression: CodeType | None, namespace: dict[str, Any]) -> object:
    value = None
    for code in filter(None, (statements, expression)):
        value = await eval(code, namespace) if is_async(code) else eval(code, namespace)
    return value


def parse(source: str, name: str) -> Any:
    """Magic commands are found through their syntax errors, so that valid Python is never changed."""
    try:
        return compile(source, name, "exec", _PARSE_FLAGS)
    except SyntaxError:
        from .magic_syntax import translate

        translated = translate(StringIO(source, newline=None).readlines())
        if translated is None:
            raise
    return compile(translated, name, "exec", _PARSE_FLAGS)


def _lacks_percent_sign(line: str) -> bool:
    """IPython takes a cell of one line for a magic command if no variable has that name."""
    match = re.match(r"(\w+)(\s*$|\s+[^\s=,(])", line)
    return match is not None and match[1] in _BARE_MAGICS and match[1] not in vars(sys.modules["__main__"])


def _has_semicolon(statement: Any, lines: list[str]) -> bool:
    line: str = lines[statement.end_lineno - 1]
    return ";" in line and line.encode()[statement.end_col_offset :].lstrip().startswith(b";")


def _can_outlive_run(code: CodeType | None) -> bool:
    """Whether the code defines a function, or can catch and store an exception with its traceback."""
    return code is not None and (code.co_exceptiontable != b"" or CodeType in map(type, code.co_consts))


def _updatecache(filename: str, module_globals: dict[str, Any] | None = None) -> list[str]:
    return sources.get(filename) or _original_updatecache(filename, module_globals)


def _getfile(object: Any) -> str:
    if isinstance(object, type) and object.__module__ == "__main__" and (name := _defining_cell(object)):
        return name
    return _original_getfile(object)


def _defining_cell(cls: type) -> str | None:
    """A class records its line, but not its file."""
    for member in vars(cls).values():
        code = member.__code__ if isinstance(member, FunctionType) else None
        if code and code.co_filename in sources and code.co_qualname.startswith(f"{cls.__qualname__}."):
            return code.co_filename
    if (line := vars(cls).get("__firstlineno__")) is None:
        return None
    header = re.compile(rf"[ \t]*(@(?s:.*?))?\bclass\s+{re.escape(cls.__name__)}\b")
    return next((name for name, lines in reversed(sources.items()) if header.match("".join(lines[line - 1 :]))), None)
