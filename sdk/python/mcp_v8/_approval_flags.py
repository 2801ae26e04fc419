"""Finds a request for approval wherever an application may have put it."""

import functools
import inspect
import re
from collections.abc import Iterator
from types import FunctionType

FLAG_NAMES = ("needs_approval", "needsApproval", "requires_approval", "requiresApproval", "require_approval", "requireApproval")
MISSPELT_FLAG = re.compile(r"(needs?|requires?)_?ap+rov(al|als|e|el)", re.IGNORECASE)


def asks_for_approval(tool: object) -> bool:
    """Whether the object, or anything that it wraps, has a flag that is not `False`. A callable flag is never called."""
    return any(_is_set(layer, name) for layer in _layers(tool, {}) for name in _flag_names(layer))


def _flag_names(holder: object) -> list[str]:
    return [*FLAG_NAMES, *filter(MISSPELT_FLAG.fullmatch, dir(holder))]


def _is_set(holder: object, name: str) -> bool:
    try:
        return getattr(holder, name) is not False
    except Exception:
        # A property that fails, even with AttributeError, is not absent.
        return inspect.getattr_static(holder, name, False) is not False


def _layers(outer: object, seen: dict[int, object]) -> Iterator[object]:
    if outer is None or id(outer) in seen:
        return
    seen[id(outer)] = outer
    yield outer
    inner: list[object] = []
    if isinstance(outer, functools.partial):
        inner.append(outer.func)
        # `partial(Class.method, instance)` is a bound method in another form.
        if outer.args and any(member is outer.func for _, member in inspect.getmembers_static(type(outer.args[0]))):
            inner.append(outer.args[0])
    elif inspect.ismethod(outer):
        inner += [outer.__func__, outer.__self__]
        if isinstance(outer.__self__, type):
            # A decorator above `@classmethod` sets its flag on the descriptor.
            members = (member for _, member in inspect.getmembers_static(outer.__self__))
            inner += [member for member in members if isinstance(member, classmethod) and member.__func__ is outer.__func__]
    elif inspect.isfunction(outer):
        inner += _static_owners(outer)
    elif callable(outer) and not inspect.isroutine(outer):
        inner.append(type(outer).__call__)
    # A proxy's `__getattr__` could invent an endless chain.
    if inspect.getattr_static(outer, "__wrapped__", None) is not None:
        inner.append(getattr(outer, "__wrapped__", None))
    for layer in inner:
        yield from _layers(layer, seen)


def _static_owners(function: FunctionType) -> list[object]:
    """Returns the class and the descriptor of a static method, unless the class is local to a function."""
    outermost, *path = function.__qualname__.split(".")
    owner: object = None
    member = function.__globals__.get(outermost)
    for name in path:
        owner, member = member, inspect.getattr_static(member, name, None)
    return [owner, member] if isinstance(member, staticmethod) else []
