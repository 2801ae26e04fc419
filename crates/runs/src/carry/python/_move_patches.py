"""Finds what the session has put into modules and their classes, such as its own `json.JSONEncoder.default`."""

import functools
import io
import sys
import types
from collections.abc import Iterator
from typing import Any

import _move_rebuild as rebuild
from _move_reducers import RUNTIME_MODULES

# These hold the latest result and error, or are carried in another way.
IGNORED_PLACES = {
    "builtins._",
    "sys.last_exc",
    "sys.last_type",
    "sys.last_value",
    "sys.modules",
    "sqlite3.adapters",
    "sqlite3.converters",
    "warnings.filters",
}
STREAMS = ("stdin", "stdout", "stderr")
DATA_TYPES = (int, float, str, bytes, list, dict, set, tuple)
REGISTRY_TYPES = (dict, list, set)
WRAPPER_TYPES = (property, staticmethod, classmethod, types.MethodType, functools.partial, types.BuiltinFunctionType)
# A larger container is a table or a cache.
REGISTRY_ITEMS_MAX = 500


def libraries() -> Iterator[tuple[str, types.ModuleType]]:
    for name, module in list(sys.modules.items()):
        if type(module) is types.ModuleType and module is not sys.modules["__main__"] and not name.startswith((*RUNTIME_MODULES, "_move_")):
            yield name, module


class Patches:
    def __init__(self) -> None:
        # The attributes that can be assigned again.
        self.entries: dict[str, object] = {}
        # The registries that hold something of the session's, which only their library can add.
        self.lost: list[str] = []
        self._seen = {id(getattr(sys.modules.get(place.partition(".")[0]), place.partition(".")[2], None)) for place in IGNORED_PLACES}
        self._own_modules = {name for name, module in libraries() if rebuild.is_session_module(module)}
        self._session_modules = {"__main__", *self._own_modules}
        self._variables = {id(value) for value in vars(sys.modules["__main__"]).values() if type(value) in REGISTRY_TYPES}
        # The classes whose instances are never the session's. Most attributes need no other test.
        self._plain_types: set[type] = set()
        for name, module in libraries():
            self._search(module, [name], is_own=name in self._own_modules)
        self.entries |= {f"module sys {name}": stream for name in STREAMS if type(stream := getattr(sys, name, None)) is io.StringIO}
        self.entries |= {
            f"module builtins {name}": value
            for name, value in vars(sys.modules["builtins"]).items()
            if not name.startswith("_") and type(value) in DATA_TYPES
        }
        self.lost += [f"sys.modules[{name!r}]" for name, module in sys.modules.items() if self._is_from(self._session_modules, module)]

    def _search(self, holder: object, path: list[str], *, is_own: bool) -> None:
        """The data of the session's own modules is carried as a whole, so only code from cells is a patch there."""
        sources = {"__main__"} if is_own else self._session_modules
        plain_types, seen = self._plain_types, self._seen
        for key, value in list(vars(holder).items()):
            kind = type(value)
            if kind is types.FunctionType:
                is_patch = value.__module__ in sources or value.__globals__.get("__name__") in sources
            elif kind in plain_types or id(value) in seen:
                continue
            elif kind in REGISTRY_TYPES:
                seen.add(id(value))
                if not is_own and len(value) <= REGISTRY_ITEMS_MAX and not str(key).startswith("__"):
                    items = (*value, *value.values()) if kind is dict else value
                    if any(type(item) not in plain_types and self._is_from(sources, item) for item in items):
                        self.lost.append(".".join([*path, str(key)]))
                continue
            else:
                is_patch = self._is_from(sources, value)
            if is_patch:
                self.entries[" ".join(["module", *path, str(key)])] = value
            elif len(path) == 1 and issubclass(kind, type):
                self._search_class(value, [*path, key])

    def _search_class(self, owner: type, path: list[str]) -> None:
        if owner.__flags__ & rebuild.IMMUTABLE_TYPE_FLAG:
            self._seen.add(id(owner))
            return
        # The module that shows a class first may be a private one, which differs between versions.
        home = str(vars(owner).get("__module__"))
        if getattr(sys.modules.get(home), "__dict__", {}).get(owner.__name__) is owner:
            path = [home, owner.__name__]
        self._seen.add(id(owner))
        self._search(owner, path, is_own=home in self._own_modules)

    def _is_from(self, modules: set[str], value: Any, depth: int = 0) -> bool:
        """Whether a value is code from these modules, a wrapper or an instance of such code, or a mock."""
        kind = type(value)
        if kind is types.FunctionType:
            return value.__module__ in modules or value.__globals__.get("__name__") in modules
        if kind is types.BuiltinFunctionType:
            return id(value.__self__) in self._variables
        if kind in self._plain_types or depth > 1:
            return False
        if kind in WRAPPER_TYPES:
            inner = (value.fget, value.fset) if kind is property else (value.func if kind is functools.partial else value.__func__,)
            return any(self._is_from(modules, part, depth + 1) for part in inner)
        is_class = issubclass(kind, type)
        module = vars(value if is_class else kind).get("__module__")
        is_mock = module == "unittest.mock" and not is_class and hasattr(kind, "assert_called")
        if is_mock or (isinstance(module, str) and module in modules):
            return True
        if is_class:
            return False
        if kind.__dictoffset__ and (callable(value) or hasattr(kind, "__get__")):
            return any(self._is_from(modules, part, depth + 1) for part in rebuild.attributes_of(value).values())
        if kind not in REGISTRY_TYPES and str(module) not in self._session_modules:
            self._plain_types.add(kind)
        return False
