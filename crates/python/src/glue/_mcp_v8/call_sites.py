"""Decides whether a call to a tool, `sleep` or `signal` should block or return a future.

Both `tools.x()` and `await tools.x()` must produce a plain value. No object can serve both forms: None and booleans
cannot be made awaitable, and a lazy proxy fails in C code such as `json.dumps`. So the caller's code decides. If the
analysis misses an `await`, the call still runs exactly once, and awaiting its plain result raises a TypeError.
"""

import ast
import linecache
import sys
from collections.abc import Callable, Iterator
from functools import lru_cache
from itertools import islice
from opcode import opmap
from types import FrameType
from typing import Any

from .operations import Operation, block, require_blocking

# The functions of asyncio that take awaitables, and those that take a collection of them.
AWAITABLE_CONSUMERS = {"gather", "create_task", "ensure_future", "wait_for", "shield", "run", "run_until_complete"}
COLLECTION_CONSUMERS = {"wait", "as_completed"}
# CO_GENERATOR, CO_COROUTINE and CO_ASYNC_GENERATOR: the caller of such a function does not receive its return value.
RESUMABLE_FLAGS = 0x20 | 0x80 | 0x200
SOURCES_CACHED_MAX = 4
STEPS_MAX = 2000

type Span = tuple[int | None, int | None, int | None, int | None]
# An expression or target that holds the call's value inside this many levels of collections.
type Holder = tuple[ast.AST, int]


def call(start: Callable[[], Operation], wait: bool | None) -> Any:
    """Starts an operation, and returns it or its result. The caller must be the function that user code has called."""
    if wait is None:
        wait = not _is_awaited(sys._getframe(1).f_back)
    if not wait:
        return start()
    require_blocking()
    return block(start())


def _is_awaited(frame: FrameType | None) -> bool:
    while frame is not None:
        code = frame.f_code
        following = next((opcode for opcode in code.co_code[frame.f_lasti + 2 :: 2] if opcode != opmap["CACHE"]), None)
        if following == opmap["GET_AWAITABLE"]:
            return True
        if following != opmap["RETURN_VALUE"] or code.co_flags & RESUMABLE_FLAGS or code.co_name == "<module>":
            source = _parse("".join(linecache.getlines(code.co_filename)))
            return source is not None and source.is_awaited(next(islice(code.co_positions(), frame.f_lasti // 2, None)))
        frame = frame.f_back
    return False


@lru_cache(SOURCES_CACHED_MAX)
def _parse(text: str) -> Source | None:
    if "await" not in text and "asyncio" not in text:
        return None
    try:
        return Source(ast.parse(text))
    except SyntaxError:
        # The file was edited after its import.
        return None


class Source:
    """Follows a call's value through variables, collections and the parameters of async functions in the same source."""

    def __init__(self, tree: ast.Module) -> None:
        self._parents = {child: node for node in ast.walk(tree) for child in ast.iter_child_nodes(node)}
        # A method call that spans lines starts at the method's name in the bytecode, so only the ends are comparable.
        self._calls = {(node.end_lineno, node.end_col_offset): node for node in self._parents if isinstance(node, ast.Call)}
        self._verdicts: dict[ast.Call, bool] = {}
        self._functions = {node.name: node for node in self._parents if isinstance(node, ast.AsyncFunctionDef)}
        self._imported = {
            alias.asname or alias.name: alias.name
            for node in self._parents
            if isinstance(node, ast.ImportFrom) and node.module == "asyncio"
            for alias in node.names
        }

    def is_awaited(self, span: Span) -> bool:
        node = self._calls.get((span[1], span[3]))
        if node is None:
            return False
        if node not in self._verdicts:
            self._verdicts[node] = self._reaches_await(node)
        return self._verdicts[node]

    def _reaches_await(self, start: ast.Call) -> bool:
        holders: list[Holder] = [(start, 0)]
        for node, depth in islice(holders, STEPS_MAX):
            if isinstance(node, ast.Subscript) and not self._may_select(node.slice, start):
                continue
            if self._is_consumed(node, depth):
                return True
            holders.extend(holder for holder in self._next_holders(node, depth) if holder[1] >= 0 and holder not in holders)
        return False

    def _may_select(self, index: ast.expr, start: ast.Call) -> bool:
        """A collection may mix results and awaitables, so a literal index must be that of the call."""
        if not isinstance(index, ast.Constant | ast.UnaryOp):
            return True
        match self._parents[start]:
            case ast.Assign(targets=[ast.Subscript(slice=key)]):
                return ast.compare(key, index)
            case ast.Dict(keys=keys, values=values):
                return any(value is start and key and ast.compare(key, index) for key, value in zip(keys, values, strict=True))
            case ast.List(elts=values) | ast.Tuple(elts=values):
                return ast.unparse(index) in (str(values.index(start)), str(values.index(start) - len(values)))
            case parent:
                return isinstance(parent, ast.ListComp | ast.DictComp)

    def _is_consumed(self, node: ast.AST, depth: int) -> bool:
        match self._parents[node]:
            case ast.Await():
                return depth == 0
            case ast.Call(func=function, args=arguments) if node in arguments:
                name = self._asyncio_name(function)
                is_awaitable_argument = name == "gather" or node is arguments[0]
                return is_awaitable_argument and depth <= 1 and name in (COLLECTION_CONSUMERS if depth else AWAITABLE_CONSUMERS)
        return False

    def _asyncio_name(self, function: ast.expr) -> str | None:
        match function:
            case ast.Attribute(value=ast.Name(id="asyncio"), attr=name):
                return name
            case ast.Name(id=name) if name in self._imported:
                return self._imported[name]
            case ast.Name(id="gather") | ast.Attribute(attr="gather") if isinstance(self._parents[self._parents[function]], ast.Await):
                return "gather"
            # A method of a loop or task group. `tools.jira.create_task` is a tool.
            case ast.Attribute(attr="create_task" | "run_until_complete" as name) if not ast.unparse(function).startswith("tools"):
                return name
        return None

    def _next_holders(self, node: ast.AST, depth: int) -> Iterator[Holder]:
        parent = self._parents[node]
        match parent:
            case ast.Tuple(elts=values) if targets := self._unpacking_targets(parent):
                for value, target in zip(values, targets, strict=False):
                    if value is node:
                        yield from self._uses(target, parent, depth)
            case ast.List() | ast.Tuple() | ast.Set() | ast.Dict() | ast.ListComp() | ast.SetComp() | ast.DictComp() | ast.GeneratorExp():
                yield parent, depth + 1
            case ast.Starred():
                yield parent, depth - 1
            case ast.Subscript(value=value, slice=index) if value is node:
                yield parent, depth if isinstance(index, ast.Slice) else depth - 1
            case ast.IfExp(test=test) if test is not node:
                yield parent, depth
            case ast.BinOp() | ast.Call(func=ast.Name(id="list" | "tuple" | "set" | "enumerate")) if depth > 0:
                yield parent, depth
            case ast.Attribute(attr="values" | "items") if depth > 0:
                yield self._parents[parent], depth
            case ast.Call(func=ast.Attribute(value=collection, attr="append" | "add" | "extend" as method)):
                yield from self._uses(collection, parent, depth if method == "extend" else depth + 1)
            case ast.Call(func=ast.Name(id=name), args=arguments) if name in self._functions:
                signature = self._functions[name].args
                for argument, parameter in zip(arguments, signature.posonlyargs + signature.args, strict=False):
                    if argument is node:
                        yield from self._reads(parameter.arg, parameter, depth)
            case ast.Assign(targets=targets):
                for target in targets:
                    yield from self._uses(target, parent, depth)
            case ast.AnnAssign(target=target) | ast.AugAssign(target=target) | ast.NamedExpr(target=target):
                yield from self._uses(target, parent, depth)
            # A pair comes from `enumerate` or `items`.
            case ast.For(target=ast.Tuple(elts=[_, target]) | target, iter=collection):
                yield from self._uses(target, collection, depth - 1)
            case ast.comprehension(target=ast.Name(id=name) | ast.Tuple(elts=[_, ast.Name(id=name)]), iter=items) if items is node:
                yield from ((use, depth - 1) for use in _names(self._parents[parent], name) if isinstance(use.ctx, ast.Load))

    def _unpacking_targets(self, values: ast.Tuple) -> list[ast.expr]:
        match self._parents[values]:
            case ast.Assign(targets=[ast.Tuple(elts=targets)]):
                return targets
        return []

    def _uses(self, target: ast.expr, assignment: ast.expr | ast.stmt, depth: int) -> Iterator[Holder]:
        if isinstance(target, ast.Subscript):
            yield from self._uses(target.value, assignment, depth + 1)
        elif isinstance(target, ast.Name):
            yield from self._reads(target.id, assignment, depth)

    def _reads(self, variable: str, assignment: ast.expr | ast.stmt | ast.arg, depth: int) -> Iterator[Holder]:
        """Finds the reads of a variable between an assignment and the next one."""
        scope = self._scope(assignment)
        names = [name for name in _names(scope, variable) if _end(name) > _end(assignment) and self._scope(name) is scope]
        branch = self._parents[assignment]
        if isinstance(branch, ast.If) and assignment in branch.body:
            names = [name for name in names if not _end(branch.body[-1]) < _end(name) <= _end(branch)]
        stores = [self._parents[name] for name in names if isinstance(name.ctx, ast.Store)]
        # A comprehension has its own variable, which hides this one.
        hidden = {name for store in stores if isinstance(store, ast.comprehension) for name in _names(self._parents[store], variable)}
        ends = [_end(store) for store in stores if isinstance(store, ast.Assign | ast.AnnAssign | ast.Tuple)]
        ends += [_end(store.iter) for store in stores if isinstance(store, ast.For | ast.AsyncFor)]
        for name in names:
            if isinstance(name.ctx, ast.Load) and name not in hidden and all(_end(name) <= end for end in ends):
                yield name, depth

    def _scope(self, node: ast.AST) -> ast.AST:
        while not isinstance(node, ast.Module | ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
            node = self._parents[node]
        return node


def _names(tree: ast.AST, name: str) -> Iterator[ast.Name]:
    return (node for node in ast.walk(tree) if isinstance(node, ast.Name) and node.id == name)


def _end(node: ast.expr | ast.stmt | ast.arg) -> tuple[int, int]:
    return node.end_lineno or 0, node.end_col_offset or 0
