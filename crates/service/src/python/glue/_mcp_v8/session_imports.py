"""Imports from the session's files, which JavaScript, commands and the file API can change at any time.

An `import` statement in submitted code first unloads the modules whose files have changed, and the modules that import
them. Existing objects keep their old classes and functions, as in JavaScript. Nothing is unloaded at the start of a run,
because `importlib.reload` and `pickle` need the module that the code still refers to.
"""

import ast
import builtins
import os
import sys
from contextlib import suppress
from importlib.machinery import EXTENSION_SUFFIXES, ExtensionFileLoader, FileFinder, ModuleSpec, SourceFileLoader, SourcelessFileLoader
from importlib.util import resolve_name
from types import CodeType, ModuleType
from typing import Any, NamedTuple

from _mcp_v8_bridge import file_version

SHARED_DIRECTORIES = ("/workspace/", "/tmp/", "/mnt/")
SUFFIXES = ("", ".py", ".pyc", *EXTENSION_SUFFIXES)


class LoadedFile(NamedTuple):
    path: str
    version: str
    source: bytes


_loaded: dict[str, LoadedFile] = {}
_original_import = builtins.__import__


class SessionLoader(SourceFileLoader):
    def get_code(self, fullname: str) -> CodeType:
        """Ignores `__pycache__`, whose check in whole seconds misses quick edits."""
        version = file_version(self.path)
        source = self.get_data(self.path)
        _loaded[fullname] = LoadedFile(self.path, version, source)
        # Only sessions that import their own files pay for the hook.
        if builtins.__import__ is _original_import:
            vars(builtins)["__import__"] = _import
        return self.source_to_code(source, self.path)


class SessionFinder(FileFinder):
    def find_spec(self, fullname: str, target: ModuleType | None = None) -> ModuleSpec | None:
        """Never trusts the cached listing, and lists the directory only if it has a candidate."""
        stem = f"{self.path}/{fullname.rpartition('.')[2]}"
        if not any(os.access(stem + suffix, os.F_OK) for suffix in SUFFIXES):
            return None
        self.invalidate_caches()
        return super().find_spec(fullname, target)


def install() -> None:
    sys.path_hooks.insert(0, _create_finder)
    # After the standard library, so that a file such as `random.py` cannot break the runtime's own imports.
    entries = [entry for entry in sys.path if entry]
    position = next((index for index, entry in enumerate(entries) if entry.endswith("site-packages")), len(entries))
    sys.path[:] = [*entries[:position], "", "/workspace", *entries[position:]]
    sys.path_importer_cache.pop("/workspace", None)


def _create_finder(entry: str) -> SessionFinder:
    """Also accepts a directory that does not exist yet, because Python would remember it as missing."""
    path = os.path.abspath(entry)
    existing = path
    while not os.path.exists(existing):
        existing = os.path.dirname(existing)
    if not f"{path}/".startswith(SHARED_DIRECTORIES) or not os.path.isdir(existing):
        raise ImportError("not a directory of the session", path=entry)
    return SessionFinder(path, (ExtensionFileLoader, EXTENSION_SUFFIXES), (SessionLoader, [".py"]), (SourcelessFileLoader, [".pyc"]))


def _import(name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0) -> ModuleType:
    # C code such as `pickle` also calls this function, and passes a list. A statement passes None or a tuple.
    if globals is vars(sys.modules["__main__"]) and not isinstance(fromlist, list):
        is_loaded_library = name not in _loaded and getattr(sys.modules.get(name), "__file__", None) is not None
        if not is_loaded_library:
            _unload_changed()
    return _original_import(name, globals, locals, fromlist, level)


def _unload_changed() -> None:
    stale = [name for name in _loaded if _has_changed(name)]
    if not stale:
        return
    dependencies = {name: _dependencies(name) for name in _loaded}
    for changed in stale:
        stale.extend(name for name in _loaded if name not in stale and changed in dependencies[name])
    for name in stale:
        path = _loaded.pop(name).path
        module = sys.modules.get(name)
        if getattr(module, "__file__", None) != path:
            continue
        del sys.modules[name]
        # `from package import module` would find the old module as an attribute.
        package, _, member = name.rpartition(".")
        if getattr(sys.modules.get(package), member, None) is module:
            delattr(sys.modules[package], member)


def _has_changed(name: str) -> bool:
    loaded = _loaded[name]
    version = file_version(loaded.path)
    if version == loaded.version:
        return False
    with suppress(OSError), open(loaded.path, "rb") as file:
        if file.read() == loaded.source:
            _loaded[name] = loaded._replace(version=version)
            return False
    return True


def _dependencies(name: str) -> set[str]:
    """The module's parent, and every name that its import statements may refer to."""
    loaded = _loaded[name]
    parent = name.rpartition(".")[0]
    package = name if loaded.path.endswith("/__init__.py") else parent
    names = {parent}
    with suppress(SyntaxError):
        for node in ast.walk(ast.parse(loaded.source)):
            if isinstance(node, ast.Import):
                names.update(alias.name for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                with suppress(ImportError):
                    base = resolve_name("." * node.level + (node.module or ""), package)
                    names.update([base], (f"{base}.{alias.name}" for alias in node.names))
    return names
