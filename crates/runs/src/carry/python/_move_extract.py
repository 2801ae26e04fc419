"""Runs in a discarded fork of the old heap, and writes the session's Python values to files."""

import json
import os
import pickle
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


def _private_files() -> Iterator[tuple[str, bytes | None]]:
    for directory, children, names in os.walk("/"):
        children[:] = [child for child in children if os.path.join(directory, child) not in FOREIGN_DIRECTORIES and child[0] != "."]
        yield directory, None
        for path in (os.path.join(directory, name) for name in names):
            if os.path.isfile(path):
                with open(path, "rb") as file:
                    yield path, file.read()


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


def _module_data(modules: set[str]) -> Entries:
    """The variables of the session's own modules, which a new import would reset."""
    return {
        f"module {module} {name}": value
        for module in sorted(modules)
        if rebuild.is_session_module(sys.modules.get(module))
        for name, value in vars(sys.modules[module]).items()
        if not name.startswith("__") and not isinstance(value, types.ModuleType) and not callable(value)
    }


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
                    name = f"moved-python-{sum(entry.endswith('.sqlite') for entry in os.listdir(rebuild.DIRECTORY)) + 1}.sqlite"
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
    writer.write(variables | _settings())
    manifest = {
        "names": writer.names,
        "failures": writer.failures,
        "earlier_absences": {name: hint for name, hint in vars(cells).get("absent_variables", {}).items() if name not in variables},
        "modules": sorted(writer.modules),
        "submodules": _submodules(variables),
        "distributions": _distributions(),
        "sources": sources,
        # The imports depend on these.
        "settings": {
            "environment": dict(os.environ),
            "path": [entry for entry in vars(sys)["path"] if isinstance(entry, str) and not entry.startswith("/lib/")],
            "directory": os.getcwd(),
        },
    }
    with open(f"{rebuild.DIRECTORY}/manifest", "w") as file:
        json.dump(manifest, file)
    # The names that the worker lists as Python's.
    names = [name for name in vars(sys.modules["__main__"]) if not (name.startswith("__") and name.endswith("__")) and name != "input"]
    names += ["input"] if "input" in variables else []
    return json.dumps({"names": names, "uses_scipy": any(module.startswith(("scipy", "sklearn")) for module in writer.modules)})
