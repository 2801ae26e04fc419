"""Finds a request for approval wherever an application may have put it."""

import functools
import inspect
from collections.abc import Iterator

FLAG_NAMES = ("needs_approval", "needsApproval", "requires_approval", "requiresApproval", "require_approval", "requireApproval")


def asks_for_approval(tool: object) -> bool:
    """Whether the object, or anything that it wraps, has a flag that is not `False`. A callable flag is never called."""
    return any(_is_set(layer, name) for layer in _layers(tool, {}) for name in FLAG_NAMES)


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
    elif callable(outer) and not inspect.isroutine(outer):
        inner.append(type(outer).__call__)
    # A proxy's `__getattr__` could invent an endless chain.
    if inspect.getattr_static(outer, "__wrapped__", None) is not None:
        inner.append(getattr(outer, "__wrapped__", None))
    for layer in inner:
        yield from _layers(layer, seen)
