"""Runs in a discarded fork of the old heap, and writes the session's Python values to files."""

import abc
import builtins
import io
import json
import os
import pickle
import posix
import site
import sys
import types
from collections.abc import Iterator
from typing import Any

import _move_rebuild as rebuild
from _move_reducers import Call, SessionPickler, UnfaithfulError

INTERPRETER_NAMES = {
    "__annotate__",
    "__annotations__",
    "__builtins__",
    "__conditional_annotations__",
    "__doc__",
    "__loader__",
    "__name__",
    "__package__",
    "__spec__",
    "__warningregistry__",
}
# JavaScript shares the first three, and the others belong to the interpreter.
FOREIGN_DIRECTORIES = {"/workspace", "/tmp", "/mnt", "/packages", "/lib", "/usr", "/dev", "/proc", "/etc", "/bin"}

DATA_TYPES = (int, float, str, bytes, list, dict, set, tuple)

# The names of all entries but variables have a space.
Entries = dict[str, object]


def _variables() -> Entries:
    namespace = vars(sys.modules["__main__"])
    return {
        name: Call(rebuild.namespace_of, "__main__") if value is namespace else value
        for name, value in namespace.items()
        if isinstance(name, str)
        and name not in INTERPRETER_NAMES
        and not (name == "input" and value is None)
        and type(value).__name__ != rebuild.AbsentVariable.__name__
    }


def _private_files(directory: str = "/") -> Iterator[tuple[str, bytes | None]]:
    yield directory, None
    for entry in posix.scandir(directory):
        if entry.is_file(follow_symlinks=False):
            with io.FileIO(entry.path) as file:
                yield entry.path, file.read()
        elif entry.is_dir(follow_symlinks=False) and entry.path not in FOREIGN_DIRECTORIES and entry.name != ".cache":
            yield from _private_files(entry.path)


def _settings() -> Entries:
    """The state of modules that changes results most often."""
    settings: Entries = {"setting files": list(_private_files())}
    for generator in vars(sys.modules["_mcp_v8.randomness"])["_generators"].values():
        if generator._is_seeded and generator._owner is getattr(sys.modules.get("random"), "_inst", None):
            settings["setting random"] = sys.modules["random"].getstate()
        elif generator._is_seeded and type(generator._owner).__module__.startswith("numpy."):
            settings["setting numpy.random"] = sys.modules["numpy.random"].get_state()
    if decimal := sys.modules.get("decimal"):
        settings["setting decimal"] = decimal.getcontext()
    return settings


def _is_data(name: str, value: object) -> bool:
    is_code = isinstance(value, types.ModuleType) or callable(value) or hasattr(type(value), "__get__")
    return not is_code and not name.startswith(("__", "_abc_"))


def _module_data(modules: set[str]) -> Entries:
    """The variables and class attributes of the session's own modules, which a new import would reset."""
    entries: Entries = {}
    for module in sorted(modules):
        for name, value in vars(sys.modules[module]).items() if rebuild.is_session_module(sys.modules.get(module)) else ():
            if _is_data(name, value):
                entries[f"module {module} {name}"] = value
            elif type(value) in (type, abc.ABCMeta) and value.__module__ == module:
                entries |= {f"module {module} {name} {key}": item for key, item in vars(value).items() if _is_data(key, item)}
    return entries


def _added_builtins() -> Entries:
    return {
        f"builtin {name}": value
        for name, value in vars(builtins).items()
        if not name.startswith("_") and (type(value) in DATA_TYPES or getattr(value, "__module__", None) == "__main__")
    }


def _search_path() -> list[tuple[str, bool]]:
    """The entries that are not the interpreter's, and whether each precedes those."""
    entries = [entry for entry in vars(sys)["path"] if isinstance(entry, str)]
    first = next((index for index, entry in enumerate(entries) if entry.startswith("/lib/")), 0)
    return [(entry, index < first) for index, entry in enumerate(entries) if not entry.startswith("/lib/") and entry]


def _distributions() -> dict[str, tuple[str, str]]:
    """The name and version of the distribution that has each top-level module."""
    found: dict[str, tuple[str, str]] = {}
    for name, entries in vars(sys.modules["_mcp_v8.packages"])["installed"].items():
        directories = [entry for entry in entries if entry.endswith(".dist-info")]
        if directories and os.path.isdir(f"{site.getsitepackages()[0]}/{directories[0]}"):
            version = directories[0].removesuffix(".dist-info").rpartition("-")[2]
            found |= {entry.partition(".")[0]: (name, version) for entry in entries if entry not in directories}
    return found


def _submodules(variables: Entries) -> list[str]:
    """`import a.b` binds only `a`."""
    packages = tuple(f"{name}." for name, value in variables.items() if isinstance(value, types.ModuleType) and value.__name__ == name)
    return [name for name in list(sys.modules) if name.startswith(packages) and "._" not in name]


class _Writer:
    """Writes all entries with one pickler, so that they keep their shared references."""

    def __init__(self, exclusions: dict[str, dict[str, str]]) -> None:
        self.failures = dict(exclusions["variables"])
        self.names: list[str] = []
        self.modules: set[str] = set()
        self.emptied_caches: set[str] = set()
        self._missing_modules = exclusions["modules"]
        self._databases: dict[int, str] = {}

    def write(self, entries: Entries) -> None:
        while not self._try_all(entries):
            # A failure spoils the stream. Find all that fail, so that it is not written again for each.
            for name, value in (entries | _module_data(self.modules)).items():
                with open(os.devnull, "wb") as file:
                    self._try(SessionPickler(file, self._missing_modules, self._save_database), name, value)

    def _try_all(self, entries: Entries) -> bool:
        with open(f"{rebuild.DIRECTORY}/values", "wb") as file:
            pickler = SessionPickler(file, self._missing_modules, self._save_database)
            self.modules = pickler.modules
            self.emptied_caches = pickler.emptied_caches
            if not all(self._try(pickler, name, value) for name, value in entries.items()):
                return False
            module_data = _module_data(self.modules)
            self.names = [name for name in entries | module_data if name not in self.failures]
            return all(self._try(pickler, name, value) for name, value in module_data.items())

    def _try(self, pickler: pickle.Pickler, name: str, value: object) -> bool:
        if name in self.failures:
            return True
        try:
            pickler.dump(value)
        except (MemoryError, OSError):
            # That says nothing about the value, so the whole move fails.
            raise
        except UnfaithfulError as error:
            self.failures[name] = f"it {'is' if error.culprit is value else 'needs'} {error}"
        except Exception as error:
            self.failures[name] = f"it cannot be serialized: {str(error)[:120] or type(error).__name__}"
        return name not in self.failures

    def _save_database(self, connection: Any) -> str:
        """A connection is not carried, but a database in memory has no other copy."""
        if id(connection) not in self._databases:
            description = "a database connection"
            try:
                cursor = connection.cursor()
                cursor.row_factory = None
                if not cursor.execute("PRAGMA database_list").fetchone()[2]:
                    name = f"moved-python-{sum(entry.endswith('.sqlite') for entry in posix.listdir(rebuild.DIRECTORY)) + 1}.sqlite"
                    # Python opens transactions implicitly, and nobody has a reason to commit to memory.
                    connection.commit()
                    with open(f"{rebuild.DIRECTORY}/{name}", "wb") as file:
                        file.write(connection.serialize())
                    description = f"a connection to a database in memory, whose contents are now in /tmp/{name}"
            except sys.modules["sqlite3"].Error:
                # It is closed or empty.
                pass
            self._databases[id(connection)] = description
        return self._databases[id(connection)]


def extract(request: str) -> str:
    os.makedirs(rebuild.DIRECTORY)
    variables = _variables()
    cells = sys.modules["_mcp_v8.cells"]
    # The last cell is this script.
    sources = dict(list(cells.sources.items())[:-1])
    writer = _Writer(json.loads(request))
    writer.write(variables | _added_builtins() | _settings())
    manifest = {
        "names": writer.names,
        "failures": writer.failures,
        "earlier_absences": {name: hint for name, hint in vars(cells).get("absent_variables", {}).items() if name not in variables},
        "modules": sorted(writer.modules),
        "emptied_caches": sorted(writer.emptied_caches),
        "submodules": _submodules(variables),
        "distributions": _distributions(),
        "sources": sources,
        # The imports depend on these.
        "settings": {
            "environment": dict(os.environ),
            "path": _search_path(),
            "directory": os.getcwd(),
        },
    }
    with open(f"{rebuild.DIRECTORY}/manifest", "w") as file:
        json.dump(manifest, file)
    # The names that the worker lists as Python's.
    names = [name for name in vars(sys.modules["__main__"]) if not (name.startswith("__") and name.endswith("__")) and name != "input"]
    names += ["input"] if "input" in variables else []
    return json.dumps({"names": names, "uses_scipy": any(module.startswith(("scipy", "sklearn")) for module in writer.modules)})
