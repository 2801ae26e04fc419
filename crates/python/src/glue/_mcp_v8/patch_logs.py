"""Undoes what a script or a test changes in the libraries, which stay loaded for the cells.

Libraries also change their own variables, for example to fill a cache, and undoing that could break them. So a change
counts as the script's only if its source has the name of the attribute, or calls a setter that uses the attribute.
"""

import _csv
import _socket
import _tracemalloc
import builtins
import calendar
import gc
import os
import re
import signal
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from decimal import DefaultContext
from enum import Enum
from functools import cached_property, partial
from logging import Logger
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Any, NamedTuple

from . import runs, session_imports
from .container_copies import CONTAINER_TYPES, ContainerCopy, copy_nested

IMMUTABLE_TYPE_FLAG = 1 << 8
MISSING: Any = object()
# Functions such as `logging.addLevelName` and `urllib.request.install_opener`.
SETTER_CALL = re.compile(r"\b((?:(?:un)?register|(?:un)?install|add|remove|set)\w*)\(")
REGISTRATION = re.compile(r"\b(\w+)\.(register\w*|addaudithook)\(")
# Other code undoes what is registered with these.
RESTORED_REGISTRIES = ("atexit", "csv")
_BUILTINS = vars(builtins)


def _read_umask() -> int:
    mask = os.umask(0)
    os.umask(mask)
    return mask


def _read_dialects() -> dict[str, Any]:
    return {name: _csv.get_dialect(name) for name in _csv.list_dialects()}


def _write_dialects(dialects: dict[str, Any]) -> None:
    for name in _csv.list_dialects():
        _csv.unregister_dialect(name)
    for name, dialect in dialects.items():
        _csv.register_dialect(name, dialect)


def _read_decimal_defaults() -> dict[str, Any]:
    names = ("prec", "rounding", "Emin", "Emax", "capitals", "clamp")
    return {name: getattr(DefaultContext, name) for name in names} | {"traps": dict(DefaultContext.traps)}


def _write_decimal_defaults(defaults: dict[str, Any]) -> None:
    for name, value in defaults.items():
        setattr(DefaultContext, name, value)


# The settings that are not attributes, each with a function that reads it and one that writes it.
SETTINGS: list[tuple[Callable[[], Any], Callable[[Any], object]]] = [
    (_read_umask, os.umask),
    (sys.gettrace, sys.settrace),
    (sys.getprofile, sys.setprofile),
    (sys.getrecursionlimit, sys.setrecursionlimit),
    (sys.get_int_max_str_digits, sys.set_int_max_str_digits),
    (gc.isenabled, lambda is_enabled: gc.enable() if is_enabled else gc.disable()),
    (gc.get_threshold, lambda thresholds: gc.set_threshold(*thresholds)),
    (_tracemalloc.is_tracing, lambda is_tracing: _tracemalloc.start() if is_tracing else _tracemalloc.stop()),
    (_read_decimal_defaults, _write_decimal_defaults),
    (_csv.field_size_limit, _csv.field_size_limit),
    (_read_dialects, _write_dialects),
    (calendar.firstweekday, calendar.setfirstweekday),
    (_socket.getdefaulttimeout, _socket.setdefaulttimeout),
    *((partial(signal.getsignal, number), partial(signal.signal, number)) for number in (signal.SIGINT, signal.SIGTERM)),
]


class OwnerCopy(NamedTuple):
    """The state of a module, of a class, or of an object that a module holds."""

    owner: Any
    attributes: dict[str, Any]
    # For each attribute that is a container, its copy and those of the containers inside it.
    containers: dict[str, list[ContainerCopy]]
    # How many modules had been imported.
    module_count: int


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
        self._copies: dict[int, OwnerCopy] = {}
        self._watched: set[int] = set()
        self._builtins = _BUILTINS.copy()
        self._copy(builtins)
        self._copy(sys)
        self._owner.patch_logs.append(self)

    def watch(self, *values: object) -> None:
        """Accepts any values, and watches the modules with their members, and the classes."""
        for value in values:
            if id(value) not in self._watched and issubclass(type(value), ModuleType | type) and self._copy(value):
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
        unchanged_owners = [copy.owner for copy in self._copies.values() if not self._restore(copy)]
        self._warn_of_registrations(unchanged_owners)
        changes = [len(unchanged_owners) < len(self._copies)]
        for (read, write), value in zip(SETTINGS, self._settings, strict=True):
            if read() != value:
                write(value)
                changes.append(True)
        sys.meta_path[:] = [finder for finder in sys.meta_path if finder in self._finders or _is_from_library(finder)]
        return self._restore_modules() or any([*changes, patches, replaced_builtins])

    @cached_property
    def _text(self) -> str:
        return b"\n".join([*self.sources, *session_imports.sources()]).decode(errors="replace")

    @cached_property
    def _words(self) -> set[str]:
        return set(re.findall(r"\w+", self._text))

    @cached_property
    def _setter_names(self) -> set[str]:
        return set(SETTER_CALL.findall(self._text))

    def _copy(self, value: Any) -> bool:
        """Returns whether the value is a library's module, mutable class or object."""
        if id(value) in self._copies:
            return True
        if issubclass(type(value), ModuleType):
            is_wanted = _is_library(value)
        elif issubclass(type(value), type):
            is_wanted = not value.__flags__ & IMMUTABLE_TYPE_FLAG and _is_from_library(value)
        else:
            is_wanted = _is_plain_object(value)
        if is_wanted:
            attributes = dict(vars(value))
            # The import system's containers have rules of their own.
            names = [] if value is sys else [name for name, member in attributes.items() if issubclass(type(member), CONTAINER_TYPES)]
            containers = {name: list(copy_nested(attributes[name])) for name in names if not str(name).startswith("__")}
            self._copies[id(value)] = OwnerCopy(value, attributes, containers, len(sys.modules))
        return is_wanted

    def _restore(self, copy: OwnerCopy) -> bool:
        owner, attributes, containers, _ = copy
        current = dict(vars(owner))
        names = _changed_keys(attributes, current)
        if not names and not containers:
            return False
        indirect_names = self._names_behind_setters(copy)
        if owner is not builtins:
            # A library that is first imported by the script may extend another one, and will not do so again.
            names = [name for name in names if name in self._words or name in indirect_names]
            names = [name for name in names if name in attributes or not _is_from_library(current[name])]
        for name in names:
            _assign(owner, name, attributes.get(name, MISSING))
        named = [part for name, parts in containers.items() if name in self._words or name in indirect_names for part in parts]

        def is_kept(entry: tuple[Any, ...]) -> bool:
            return not any(map(self._is_from_script, entry)) and _has_new_plugins(copy)

        return any([*(part.restore(is_kept) for part in named), names])

    def _names_behind_setters(self, copy: OwnerCopy) -> set[str]:
        """The names that the owner's setters use, if the script calls them. They reach public containers in other ways too."""
        owner = copy.owner
        classes = owner.__mro__ if issubclass(type(owner), type) else type(owner).__mro__
        names: set[str] = set()
        for members in copy.attributes, *map(vars, classes):
            for name in self._setter_names & members.keys():
                function = members[name].__func__ if type(members[name]) in (classmethod, staticmethod) else members[name]
                names.update(function.__code__.co_names if type(function) is FunctionType else ())
                names.update(container for container in copy.containers if not container.startswith("_"))
        return names

    def _is_from_script(self, value: object) -> bool:
        if type(value) is str:
            return f"'{value}'" in self._text or f'"{value}"' in self._text
        module = getattr(value, "__module__", "builtins")
        return module not in (None, "builtins") and not _is_library(sys.modules.get(str(module)))

    def _warn_of_registrations(self, unchanged_owners: list[Any]) -> None:
        """Compiled code keeps some registries out of reach, such as that of the codecs."""
        if not (calls := set(REGISTRATION.findall(self._text))):
            return
        modules = {owner.__name__.rpartition(".")[2]: owner for owner in unchanged_owners if type(owner) is ModuleType}
        for module, function in sorted(calls):
            if module in modules and module not in RESTORED_REGISTRIES and type(vars(modules[module]).get(function)) is BuiltinFunctionType:
                runs.current.warn_once(
                    f"What a script or test registers with `{module}.{function}` stays in effect for this session's later code, "
                    "because they share one interpreter."
                )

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


def _has_new_plugins(copy: OwnerCopy) -> bool:
    """Whether a library's module that may have added to the owner has been imported since. It would not do so again."""
    home = copy.owner.__name__ if issubclass(type(copy.owner), ModuleType) else copy.owner.__module__
    package = home.partition(".")[0]
    related_ids = {id(copy.owner), id(sys.modules.get(home)), id(sys.modules.get(package))}
    return any(
        _is_library(module) and (name.partition(".")[0] == package or not related_ids.isdisjoint(map(id, vars(module).values())))
        for name, module in list(sys.modules.items())[copy.module_count :]
    )


def _assign(owner: Any, name: str, value: object) -> None:
    """Avoids the owner's own `__setattr__`. That of an enum or a frozen dataclass would refuse."""
    if issubclass(type(owner), type):
        if value is MISSING:
            type.__delattr__(owner, name)
        else:
            type.__setattr__(owner, name, value)
    elif value is MISSING:
        del vars(owner)[name]
    else:
        vars(owner)[name] = value


def _is_plain_object(value: object) -> bool:
    """Whether the value is a library's object whose attributes can be read without running its code."""
    kind = type(value)
    is_plain = not kind.__flags__ & IMMUTABLE_TYPE_FLAG and kind.__dictoffset__ and kind.__getattribute__ is object.__getattribute__
    # A logger must keep its handlers until they have been flushed.
    return bool(is_plain) and _is_from_library(kind) and not issubclass(kind, Enum | Logger)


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
