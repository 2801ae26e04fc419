"""Imports from the session's files, which JavaScript, commands and the file API can change at any time.

An import by the user's code or a test runner first unloads the modules whose files have changed, and the modules that
import them. Existing objects keep their old classes and functions, so a run that uses one gets a warning.
Nothing is unloaded at the start of a run, because `importlib.reload` and `pickle` need the module that code refers to.
"""

import ast
import builtins
import importlib
import os
import sys
from contextlib import suppress
from functools import lru_cache, wraps
from importlib.machinery import EXTENSION_SUFFIXES, ExtensionFileLoader, FileFinder, ModuleSpec, SourceFileLoader, SourcelessFileLoader
from importlib.util import resolve_name
from time import time
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple

from _mcp_v8_bridge import file_generation, file_version

from . import hooks, runs
from .callers import is_user_code

SHARED_DIRECTORIES = ("/workspace/", "/tmp/", "/mnt/")
NAMED_VARIABLES_MAX = 5
# The coarsest resolution of file times on a host.
HOST_TICK_SECS = 2
SUFFIXES = ("", ".py", ".pyc", *EXTENSION_SUFFIXES)


class LoadedFile(NamedTuple):
    path: str
    version: str | None
    source: bytes


class ModuleSet(NamedTuple):
    modules: dict[str, ModuleType]
    files: dict[str, LoadedFile]


_loaded: dict[str, LoadedFile] = {}
# The unloaded modules, while variables may refer to them.
_replaced: list[ModuleType] = []
_original_import = builtins.__import__
_original_reload = importlib.reload
_original_get_code = SourceFileLoader.get_code
# The value of `file_generation` at which no loaded module was out of date.
_checked_generation = -1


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
    vars(builtins)["__import__"] = _import
    # `warnings` skips the frames of files with such a name, so a deprecated module's warning points to the code that imports it.
    _import.__code__ = _import.__code__.replace(co_filename=f"{__file__} (importlib._bootstrap)")
    vars(importlib)["import_module"] = _watching(importlib.import_module)
    vars(importlib)["reload"] = _reload
    SourceFileLoader.get_code = _get_code  # type: ignore[method-assign, assignment]
    hooks.after_import("unittest", _adapt_unittest)
    hooks.after_import("_pytest.assertion.rewrite", _adapt_pytest_loader)
    hooks.after_import("_pytest.config", _adapt_pytest)


def warn_of_changes() -> None:
    """Warns if a variable refers to a module that was edited, or to one of its functions, classes or instances."""
    if not _loaded and not _replaced:
        return
    outdated = {id(vars(sys.modules[name])) for name in _stale_names()} | {id(vars(module)) for module in _replaced}
    if not outdated:
        return
    names = [name for name, value in vars(sys.modules["__main__"]).items() if id(_defining_namespace(value)) in outdated]
    if not names:
        _replaced.clear()
    elif used := sorted(_used_names().intersection(names)):
        runs.current.warn_once(
            f"The code behind {', '.join(used[:NAMED_VARIABLES_MAX])} has been edited, but the variable still has the old code. "
            "Repeat its import, and create its objects again."
        )


def _used_names() -> set[str]:
    """The names in the run's code, and in the functions of earlier runs that it mentions."""
    namespace = vars(sys.modules["__main__"])
    names: set[str] = set()
    pending = list(filter(None, runs.current.code))
    for code in pending:
        values = [namespace.get(name) for name in code.co_names if name not in names]
        names.update(code.co_names)
        pending.extend(value.__code__ for value in values if type(value) is FunctionType and value.__globals__ is namespace)
        pending.extend(constant for constant in code.co_consts if type(constant) is CodeType)
    return names


def _defining_namespace(value: object) -> object:
    if type(value) is ModuleType:
        return vars(value)
    members = vars(value if issubclass(type(value), type) else type(value)).values()
    return next((member.__globals__ for member in (value, *members) if type(member) is FunctionType), None)


def exchange(replacement: ModuleSet) -> ModuleSet:
    """Replaces all modules of the session, and returns the previous ones."""
    global _loaded, _checked_generation
    names = [name for name, module in list(sys.modules.items()) if name == "__main__" or is_from_session(module)]
    previous = ModuleSet({name: sys.modules.pop(name) for name in names}, _loaded)
    sys.modules.update(replacement.modules)
    _loaded = replacement.files
    _checked_generation = -1
    return previous


def sources() -> list[bytes]:
    return [loaded.source for loaded in _loaded.values()]


def mentions(text: bytes) -> bool:
    return any(text in source for source in sources())


def loaded_names() -> set[str]:
    return set(filter(_is_current, _loaded))


def is_shared(path: str) -> bool:
    return not path.startswith("/lib/") and f"{os.path.realpath(path)}/".startswith(SHARED_DIRECTORIES)


def is_from_session(module: object) -> bool:
    spec = vars(module).get("__spec__") if type(module) is ModuleType else None
    if spec is None:
        return False
    # A namespace package has only directories.
    return any(map(is_shared, [spec.origin] if spec.has_location else getattr(spec.submodule_search_locations, "_path", ())))


def _record(name: str, path: str) -> bytes:
    path = os.path.abspath(path)
    version = _reliable_version(path)
    with open(path, "rb") as file:
        _loaded[name] = LoadedFile(path, version, file.read())
    return _loaded[name].source


def _version(path: str) -> str:
    """Only Python knows links such as /mnt/data."""
    return file_version(path) or file_version(os.path.realpath(path))


def _reliable_version(path: str) -> str | None:
    """None for a mounted file that has just changed, because another edit in the same tick would keep its version."""
    version = _version(path)
    if os.path.realpath(path).startswith("/mnt/") and abs(time() - os.stat(path).st_ctime) <= HOST_TICK_SECS:
        return None
    return version


def _get_code(loader: SourceFileLoader, fullname: str) -> CodeType | None:
    """Ignores `__pycache__`, whose check in whole seconds misses quick edits."""
    if not is_shared(loader.path):
        return _original_get_code(loader, fullname)
    return loader.source_to_code(_record(fullname, loader.path), loader.path)


def _after_unloading(function: Any) -> Any:
    @wraps(function)
    def call(*args: object, **options: object) -> object:
        _unload_changed()
        return function(*args, **options)

    return call


def _reload(module: ModuleType) -> ModuleType:
    """Also accepts a view, and a module that an import has unloaded since the caller obtained it."""
    if module in hooks.user_views.values():
        _original_reload(sys.modules[module.__name__])
        return module
    _unload_changed()
    if module in _replaced:
        _replaced.remove(module)
        package, _, member = module.__name__.rpartition(".")
        if package:
            setattr(importlib.import_module(package), member, module)
        sys.modules[module.__name__] = module
    return _original_reload(module)


def _adapt_unittest(module: Any) -> None:
    module.TestProgram.__init__ = _after_unloading(module.TestProgram.__init__)
    for name in "discover", "loadTestsFromName":
        setattr(module.TestLoader, name, _after_unloading(getattr(module.TestLoader, name)))


def _adapt_pytest(config: Any) -> None:
    config._prepareconfig = _after_unloading(config._prepareconfig)


def _adapt_pytest_loader(rewrite: Any) -> None:
    execute = rewrite.AssertionRewritingHook.exec_module

    def exec_module(loader: object, module: Any) -> None:
        if is_shared(module.__spec__.origin):
            _record(module.__name__, module.__spec__.origin)
        execute(loader, module)

    rewrite.AssertionRewritingHook.exec_module = exec_module
    rewrite._read_pyc = lambda *_args: None


def _create_finder(entry: str) -> SessionFinder:
    """Also accepts a directory that does not exist yet, because Python would remember it as missing."""
    path = os.path.abspath(entry)
    existing = path
    while not os.path.exists(existing):
        existing = os.path.dirname(existing)
    if not is_shared(path) or not os.path.isdir(existing):
        raise ImportError("not a directory of the session", path=entry)
    return SessionFinder(path, (ExtensionFileLoader, EXTENSION_SUFFIXES), (SourceFileLoader, [".py"]), (SourcelessFileLoader, [".pyc"]))


def _import(name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0) -> ModuleType:
    # C code such as `pickle` also calls this function, and passes an empty list.
    if fromlist == [] or not is_user_code(sys._getframe().f_back):
        return _original_import(name, globals, locals, fromlist, level)
    is_loaded_library = not level and name not in _loaded and getattr(sys.modules.get(name), "__file__", None) is not None
    if not is_loaded_library:
        _unload_changed()
    module = _original_import(name, globals, locals, fromlist, level)
    module = hooks.user_views.get(getattr(module, "__name__", ""), module)
    for log in runs.current.patch_logs:
        log.watch(module, sys.modules.get(name), *(sys.modules.get(f"{name}.{member}") for member in fromlist or ()))
    return module


def _watching(import_module: Any) -> Any:
    @wraps(import_module)
    def call(name: str, package: str | None = None) -> object:
        _unload_changed()
        module = import_module(name, package)
        if runs.current.patch_logs and is_user_code(sys._getframe().f_back):
            for log in runs.current.patch_logs:
                log.watch(module)
        return module

    return call


def _is_current(name: str) -> bool:
    """Whether an import would return the recorded module. One that is still being imported must not be unloaded."""
    spec = getattr(sys.modules.get(name), "__spec__", None)
    return spec is not None and os.path.abspath(spec.origin or "") == _loaded[name].path and not getattr(spec, "_initializing", False)


def _unload_changed() -> None:
    global _checked_generation
    if not _loaded or _checked_generation == file_generation():
        return
    _checked_generation = file_generation()
    _replaced.extend(map(unload, _stale_names()))


def unload(name: str) -> ModuleType:
    del _loaded[name]
    module = sys.modules.pop(name)
    # `from package import module` would find the old module as an attribute.
    package, _, member = name.rpartition(".")
    if getattr(sys.modules.get(package), member, None) is module:
        delattr(sys.modules[package], member)
    return module


def _stale_names() -> list[str]:
    """The changed modules, and those that import them."""
    stale = [name for name in _loaded if _has_changed(name) and _is_current(name)]
    if not stale:
        return []
    dependencies = {name: _dependencies(name, loaded) for name, loaded in _loaded.items() if _is_current(name)}
    for changed in stale:
        stale.extend(name for name in dependencies if name not in stale and changed in dependencies[name])
    return stale


def _has_changed(name: str) -> bool:
    loaded = _loaded[name]
    if _version(loaded.path) == loaded.version:
        return False
    with suppress(OSError), open(loaded.path, "rb") as file:
        version = _reliable_version(loaded.path)
        if file.read() == loaded.source:
            _loaded[name] = loaded._replace(version=version)
            return False
    return True


@lru_cache(maxsize=1024)
def _dependencies(name: str, loaded: LoadedFile) -> set[str]:
    """The module's parent, and every name that its import statements may refer to."""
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
