"""Undoes what a script or a test changes in the libraries, which stay loaded for the cells.

Libraries also change their own variables, for example to fill a cache, and undoing that could break them. So a change
counts as the script's only if its source has the name of the attribute.
"""

import _csv
import _socket
import builtins
import gc
import os
import re
import signal
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import cached_property, partial
from types import ModuleType
from typing import Any

from . import runs, session_imports

IMMUTABLE_TYPE_FLAG = 1 << 8
MISSING: Any = object()
_BUILTINS = vars(builtins)


def _read_umask() -> int:
    mask = os.umask(0)
    os.umask(mask)
    return mask


# The settings that are not attributes, each with a function that reads it and one that writes it.
SETTINGS: list[tuple[Callable[[], Any], Callable[[Any], object]]] = [
    (_read_umask, os.umask),
    (sys.gettrace, sys.settrace),
    (sys.getprofile, sys.setprofile),
    (sys.getrecursionlimit, sys.setrecursionlimit),
    (sys.get_int_max_str_digits, sys.set_int_max_str_digits),
    (gc.isenabled, lambda is_enabled: gc.enable() if is_enabled else gc.disable()),
    (_csv.field_size_limit, _csv.field_size_limit),
    (_socket.getdefaulttimeout, _socket.setdefaulttimeout),
    *((partial(signal.getsignal, number), partial(signal.signal, number)) for number in (signal.SIGINT, signal.SIGTERM)),
]


class PatchLog:
    """Copies the attributes of each library when the user's code imports it."""

    def __init__(self) -> None:
        # Further source text, beside that of the session's modules.
        self.sources: list[bytes] = []
        self._owner = runs.current
        self._modules: dict[str, Any] = dict(sys.modules)
        self._settings = [read() for read, _ in SETTINGS]
        self._finders = list(sys.meta_path)
        self._mock_patches = list(_active_mock_patches())
        self._copies: dict[int, tuple[Any, dict[str, Any]]] = {}
        self._watched: set[int] = set()
        self._builtins = _BUILTINS.copy()
        self._copy(builtins)
        self._copy(sys)
        self._owner.patch_logs.append(self)

    def watch(self, *values: object) -> None:
        """Accepts any values, and watches the modules with their members, and the classes."""
        for value in values:
            if id(value) not in self._watched and self._copy(value):
                self._watched.add(id(value))
                if issubclass(type(value), ModuleType):
                    for member in list(vars(value).values()):
                        self._copy(member)

    def undo(self) -> bool:
        """Returns whether there was a change."""
        self._owner.patch_logs.remove(self)
        # The next run has begun, and may have made changes of its own.
        if self._owner is not runs.current:
            return False
        # The rest of this function needs the original built-ins.
        replaced_builtins = [name for name, value in self._builtins.items() if _BUILTINS.get(name, MISSING) is not value]
        _BUILTINS.update(self._builtins)
        patches = [patch for patch in _active_mock_patches() if patch not in self._mock_patches]
        for patch in reversed(patches):
            with suppress(Exception):
                patch.stop()
        changes = [self._restore_attributes(owner, copy) for owner, copy in self._copies.values()]
        for (read, write), value in zip(SETTINGS, self._settings, strict=True):
            if read() != value:
                write(value)
                changes.append(True)
        sys.meta_path[:] = [finder for finder in sys.meta_path if finder in self._finders or _is_from_library(finder)]
        return self._restore_modules() or any([*changes, patches, replaced_builtins])

    @cached_property
    def _words(self) -> set[str]:
        return set(re.findall(r"\w+", b"\n".join([*self.sources, *session_imports.sources()]).decode(errors="replace")))

    def _copy(self, value: Any) -> bool:
        """Returns whether the value is a library's module or mutable class."""
        if id(value) in self._copies:
            return True
        if issubclass(type(value), ModuleType):
            is_wanted = _is_library(value)
        else:
            is_wanted = issubclass(type(value), type) and not value.__flags__ & IMMUTABLE_TYPE_FLAG and _is_from_library(value)
        if is_wanted:
            self._copies[id(value)] = (value, dict(vars(value)))
        return is_wanted

    def _restore_attributes(self, owner: Any, copy: dict[str, Any]) -> bool:
        current = dict(vars(owner))
        names = _changed_keys(copy, current)
        if owner is not builtins:
            # A library that is first imported by the script may extend another one, and will not do so again.
            names = [name for name in names if name in self._words and (name in copy or not _is_from_library(current[name]))]
        # A metaclass such as that of enums can refuse assignments.
        base: Any = type if isinstance(owner, type) else type(owner)
        for name in names:
            if name in copy:
                base.__setattr__(owner, name, copy[name])
            else:
                base.__delattr__(owner, name)
        return bool(names)

    def _restore_modules(self) -> bool:
        """Removes stand-ins such as `sys.modules["requests"] = Mock()`."""
        has_changed = False
        for name in _changed_keys(self._modules, sys.modules):
            before, after = self._modules.get(name, MISSING), sys.modules.get(name, MISSING)
            if _has_spec(after) and (before is MISSING or not _is_library(before)):
                continue
            if before is MISSING and _is_library(sys.modules.get(name.partition(".")[0]), needs_spec=True) and type(after) is ModuleType:
                continue
            if (before is MISSING or _is_library(before)) and self._words.issuperset(name.split(".")):
                has_changed = True
                if before is MISSING:
                    del sys.modules[name]
                else:
                    sys.modules[name] = before
        return has_changed


def _changed_keys(before: dict[str, Any], after: dict[str, Any]) -> list[str]:
    return [key for key, value in after.items() if before.get(key, MISSING) is not value] + list(before.keys() - after.keys())


def _active_mock_patches() -> Iterable[Any]:
    return getattr(getattr(sys.modules.get("unittest.mock"), "_patch", None), "_active_patches", ())


def _has_spec(module: object) -> bool:
    return issubclass(type(module), ModuleType) and vars(module).get("__spec__") is not None


def _is_library(module: object, *, needs_spec: bool = False) -> bool:
    if not issubclass(type(module), ModuleType) or (needs_spec and not _has_spec(module)):
        return False
    return not str(vars(module).get("__name__")).startswith(("__main__", "_mcp_v8")) and not session_imports.is_from_session(module)


def _is_from_library(value: Any) -> bool:
    """Whether a library defines this module, class or function, or this object's class. Plain data and mocks are the user's."""
    if issubclass(type(value), ModuleType):
        return _is_library(value)
    name = getattr(value, "__module__", None)
    return type(name) is str and name not in ("builtins", "functools", "unittest.mock") and _is_library(sys.modules.get(name))
