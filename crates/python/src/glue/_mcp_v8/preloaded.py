"""Holds packages that a template has imported ahead of time, and hides them until code installs and imports them itself.

A session therefore behaves as if they were not there. See DESIGN.md.
"""

import os
import site
import sys
import warnings
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module
from importlib.machinery import ExtensionFileLoader, ModuleSpec, PathFinder
from types import ModuleType, SimpleNamespace
from typing import Any, NamedTuple

from _mcp_v8_core import forget_symbols

SITE_DIRECTORY = site.getsitepackages()[0]
HIDDEN_DIRECTORY = "/lib/preloaded"
# A link to the site directory.
ALIAS_DIRECTORY = "/lib/preloaded-extensions"


class _Import(NamedTuple):
    """The result and the side effects of importing a top-level module."""

    archive_path: str
    dependencies: dict[str, ModuleType]
    missing_names: list[str]
    modules: dict[str, ModuleType]
    filters: list[Any]
    variables: dict[str, str]


# The top-level files and directories of each hidden wheel, by the path of its archive.
_entries: dict[str, list[str]] = {}
_restored_archives: set[str] = set()
_imports: dict[str, _Import] = {}


def install() -> None:
    sys.meta_path.insert(sys.meta_path.index(PathFinder), finder)


@contextmanager
def recording(name: str, archive_path: str, dependencies: list[str]) -> Iterator[None]:
    """Records the side effects of the code that imports a top-level module, and undoes them."""
    filters = warnings.filters[:]
    variables = dict(os.environ)
    with warnings.catch_warnings(), _aliased_extensions(), _missing_modules() as missing_names:
        yield
        added_filters = [entry for entry in warnings.filters if entry not in filters]
    added_variables = {key: os.environ.pop(key) for key in os.environ.keys() - variables.keys()}
    used = {other: sys.modules[other] for other in dependencies}
    _imports[name] = _Import(archive_path, used, missing_names, {}, added_filters, added_variables)


@contextmanager
def _missing_modules() -> Iterator[list[str]]:
    """Lists the optional dependencies that the code has looked for in vain."""
    names: list[str] = []
    last_finder = SimpleNamespace(find_spec=lambda name, path=None, _target=None: names.append(name) if path is None else None)
    sys.meta_path.append(last_finder)
    try:
        yield names
    finally:
        sys.meta_path.remove(last_finder)


@contextmanager
def _aliased_extensions() -> Iterator[None]:
    """CPython and Emscripten load each path only once. Under another path, a later import can get its own copy."""
    original = ExtensionFileLoader.create_module

    def create_module(loader: ExtensionFileLoader, spec: ModuleSpec) -> ModuleType:
        path = spec.origin
        spec.origin = str(path).replace(SITE_DIRECTORY, ALIAS_DIRECTORY, 1)
        module = original(loader, spec)
        module.__file__ = spec.origin = path
        return module

    if not os.path.lexists(ALIAS_DIRECTORY):
        os.symlink(SITE_DIRECTORY, ALIAS_DIRECTORY)
    ExtensionFileLoader.create_module = create_module  # type: ignore[method-assign, assignment]
    try:
        yield
    finally:
        ExtensionFileLoader.create_module = original  # type: ignore[method-assign]


def hide(entries: dict[str, list[str]]) -> None:
    """Removes the recorded modules, and the files of their wheels."""
    for name in list(sys.modules):
        if (recorded := _imports.get(name.partition(".")[0])) is not None:
            recorded.modules[name] = sys.modules.pop(name)
    os.mkdir(HIDDEN_DIRECTORY)
    for names in entries.values():
        _move(names, SITE_DIRECTORY, HIDDEN_DIRECTORY)
    _entries.update(entries)
    sys.path_importer_cache.pop(SITE_DIRECTORY, None)


def restore_files(archive_path: str | None) -> bool:
    """Installs a wheel if it is a hidden one."""
    if archive_path not in _entries or any(os.path.lexists(f"{SITE_DIRECTORY}/{name}") for name in _entries[archive_path]):
        return False
    _move(_entries.pop(archive_path), HIDDEN_DIRECTORY, SITE_DIRECTORY)
    _restored_archives.add(archive_path)
    return True


def _move(names: list[str], source: str, target: str) -> None:
    for name in names:
        os.rename(f"{source}/{name}", f"{target}/{name}")


def _would_repeat(name: str, recorded: _Import) -> bool:
    """Whether importing the module now would do what the recorded import did."""
    return (
        recorded.archive_path in _restored_archives
        and not any(key.startswith(f"{name.upper()}_") for key in os.environ)
        and all(import_module(other) is module for other, module in recorded.dependencies.items())
        and not any(sys.modules.get(other) or PathFinder.find_spec(other) for other in recorded.missing_names)
    )


class _Finder:
    def find_spec(self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name not in _imports or not _imports[name].modules:
            return None
        spec = PathFinder.find_spec(name, path, target)
        if spec is not None and spec.origin == _imports[name].modules[name].__file__:
            spec.loader = _Loader(spec)  # type: ignore[assignment]
        return spec


class _Loader:
    """Provides the recorded modules if a new import would give the same result, and otherwise makes one."""

    def __init__(self, spec: ModuleSpec) -> None:
        self._spec = spec
        self._loader: Any = spec.loader
        self._recorded: _Import | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        recorded = _imports.get(spec.name)
        if recorded is None:
            return None
        is_repeatable = _would_repeat(spec.name, recorded)
        del _imports[spec.name]
        if not is_repeatable:
            forget_symbols(f"{ALIAS_DIRECTORY}/{spec.name}")
            return None
        self._recorded = recorded
        return recorded.modules[spec.name]

    def exec_module(self, module: ModuleType) -> None:
        module.__loader__ = self._spec.loader = self._loader
        if self._recorded is None:
            self._loader.exec_module(module)
            return
        sys.modules.update(self._recorded.modules)
        for key, value in self._recorded.variables.items():
            os.environ.setdefault(key, value)
        for action, message, category, pattern, line in reversed(self._recorded.filters):
            warnings.filterwarnings(action, getattr(message, "pattern", ""), category, getattr(pattern, "pattern", ""), line)


finder = _Finder()
