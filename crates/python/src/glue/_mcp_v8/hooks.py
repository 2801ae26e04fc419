"""Lets the other modules adapt a library when it is first imported."""

import sys
from collections.abc import Callable, Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

# What an import statement in the user's code returns instead of a library's module, by name.
user_views: dict[str, ModuleType] = {}

_import_callbacks: dict[str, list[Callable[[Any], object]]] = {}
_executing: set[str] = set()


def install() -> None:
    sys.meta_path.insert(0, _ImportObserver())


def observe(name: str) -> None:
    """Lets `after_import` be called for this module while it is being executed."""
    _import_callbacks.setdefault(name, [])


def after_import(name: str, callback: Callable[[Any], object]) -> None:
    """Calls `callback` with the module whenever it has been executed, and now if it is already imported."""
    _import_callbacks.setdefault(name, []).append(callback)
    if name in sys.modules and name not in _executing:
        callback(sys.modules[name])


class _ImportObserver:
    def find_spec(self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name not in _import_callbacks:
            return None
        for finder in sys.meta_path[sys.meta_path.index(self) + 1 :]:
            if (spec := finder.find_spec(name, path, target)) is not None:
                # A user's file may have the name of a library, but not that of a private package's module.
                is_library = not spec.has_location or str(spec.origin).startswith("/lib/") or (name.startswith("_") and "." in name)
                if spec.loader is not None and is_library:
                    spec.loader = _NotifyingLoader(spec)  # type: ignore[assignment]
                return spec
        return None


class _NotifyingLoader:
    def __init__(self, spec: ModuleSpec) -> None:
        self._spec = spec
        self._loader: Any = spec.loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        module.__loader__ = self._spec.loader = self._loader
        _executing.add(self._spec.name)
        try:
            self._loader.exec_module(module)
        finally:
            _executing.discard(self._spec.name)
        for callback in _import_callbacks[self._spec.name]:
            callback(module)
