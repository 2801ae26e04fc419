"""Runs in a discarded fork of the old heap, and writes the session's Python values to files."""

import abc
import io
import json
import os
import posix
import site
import sys
import types
from collections.abc import Container, Iterator
from typing import Any

import _move_rebuild as rebuild
import _move_settings as settings
from _move_patches import Patches, libraries
from _move_reducers import Call, Plan, SessionPickler, UnfaithfulError
from _move_round_trips import Difference, RoundTrips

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
# Copying an object by its fields can reveal others that pickle themselves.
CHECK_ROUNDS_MAX = 8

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


def _is_data(name: str, value: object) -> bool:
    is_code = isinstance(value, types.ModuleType) or callable(value) or hasattr(type(value), "__get__")
    return not is_code and not name.startswith(("__", "_abc_"))


def _module_data(modules: set[str]) -> Entries:
    """The variables and class attributes of the session's own modules, which a new import would reset."""
    entries: Entries = {}
    for module in sorted(modules):
        for name, value in vars(sys.modules[module]).items():
            if _is_data(name, value):
                entries[f"module {module} {name}"] = value
            elif type(value) in (type, abc.ABCMeta) and value.__module__ == module:
                entries |= {f"module {module} {name} {key}": item for key, item in vars(value).items() if _is_data(key, item)}
    return entries


def _stub_modules() -> list[str]:
    """The session may have created these itself. Cython's come with its extension modules."""
    return [name for name, module in libraries() if vars(module).get("__spec__") is None and name.isidentifier() and "cython" not in name]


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


class _Sink(io.BytesIO):
    def write(self, _data: Any) -> int:
        return 0


def _failure_of(pickler: SessionPickler, value: object) -> str | None:
    try:
        pickler.dump(value)
    except (MemoryError, OSError):
        # That says nothing about the value, so the whole move fails.
        raise
    except UnfaithfulError as error:
        return f"it {'is' if error.culprit is value else 'needs'} {error}"
    except Exception as error:
        return f"it cannot be serialized: {str(error)[:120] or type(error).__name__}"
    return None


class _Writer:
    """Writes all entries with one pickler, so that they keep their shared references."""

    def __init__(self, exclusions: dict[str, dict[str, str]]) -> None:
        self.failures = dict(exclusions["variables"])
        # The entries with an object that its own pickling has changed in some detail.
        self.uncertain: list[str] = []
        # The modules that the variables need, unlike those of libraries' settings.
        self.used_modules: set[str] = set()
        self._databases: dict[int, str] = {}
        self.plan = Plan(exclusions["modules"], self._save_database)
        # The objects whose copies differ. Holding them keeps their ids unique.
        self._differences: dict[int, tuple[object, Difference]] = {}

    def write(self, entries: Entries) -> SessionPickler:
        """Returns the pickler that has written the file."""
        checked: dict[int, object] = {}
        for _ in range(CHECK_ROUNDS_MAX):
            pickler = self._write_all(entries)
            unchecked = {key: value for key, value in pickler.self_pickled.items() if key not in checked}
            checked |= unchecked
            if not self._check(unchecked, entries):
                doubtful = self._differences.keys() - self.plan.by_fields
                break
        else:
            pickler = self._write_all(entries)
            doubtful = set(pickler.self_pickled)
        if doubtful & pickler.self_pickled.keys():
            self.uncertain = [name for name, value in entries.items() if self._rehearse({name: value}, doubtful).found]
        return pickler

    def _write_all(self, entries: Entries) -> SessionPickler:
        while True:
            with open(f"{rebuild.DIRECTORY}/values", "wb") as file:
                pickler = SessionPickler(file, self.plan)
                for name, value in entries.items():
                    earlier_modules, pickler.modules = pickler.modules, set()
                    if not self._try(pickler, name, value):
                        break
                    if " " not in name:
                        self.used_modules |= pickler.modules
                    pickler.modules |= earlier_modules
                else:
                    return pickler
            # A failure spoils the stream. Find all that fail, so that it is not written again for each.
            pickler = SessionPickler(_Sink(), self.plan)
            for name, value in entries.items():
                if not self._try(pickler, name, value):
                    pickler = SessionPickler(_Sink(), self.plan)

    def _rehearse(self, entries: Entries, watched: Container[int]) -> SessionPickler:
        pickler = SessionPickler(_Sink(), self.plan, watched)
        for name, value in entries.items():
            self._try(pickler, name, value)
        return pickler

    def _check(self, objects: dict[int, object], entries: Entries) -> bool:
        """Finds another way for the objects whose copies differ. Returns whether the entries must be written again."""
        if not objects:
            return False
        reducer = SessionPickler(_Sink(), self.plan)
        trips = RoundTrips(reducer.reducer_override, reducer.is_fixed)
        trips.check(list(objects.values()))
        if trips.recreated:
            trips.note_references(self._rehearse(entries, trips.recreated).found)
        self._differences |= {key: (objects[key], difference) for key, difference in trips.differences.items()}
        # Private fields may describe the process, such as the addresses of other objects.
        candidates = [key for key, found in trips.differences.items() if found.is_wrong or not found.attribute.startswith("_")]
        self.plan.by_fields.update(candidates)
        rehearsal = SessionPickler(_Sink(), self.plan)
        failed = []
        for key in candidates:
            if _failure_of(rehearsal, objects[key]) is not None:
                rehearsal = SessionPickler(_Sink(), self.plan)
                failed.append(key)
        # Only now, so that objects that refer to each other all keep their library's rules, or none does.
        self.plan.by_fields.difference_update(failed)
        for key in failed:
            if trips.differences[key].is_wrong:
                self.plan.refused[key] = f"an instance of {type(objects[key]).__name__}, which its own pickling changes"
        return any(key in self.plan.by_fields or key in self.plan.refused for key in candidates)

    def _try(self, pickler: SessionPickler, name: str, value: object) -> bool:
        if name in self.failures:
            return True
        if failure := _failure_of(pickler, value):
            self.failures[name] = failure
        return failure is None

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
    patches = Patches()
    writer.plan.patches = set(map(id, patches.entries.values()))
    own_modules = {name for name, module in libraries() if rebuild.is_session_module(module)}
    for name, module in libraries():
        if name not in own_modules:
            writer.plan.add_shared(name, module)
    global_settings, unread = settings.read_all()
    entries = {"private files": list(_private_files())} | global_settings | variables | _module_data(own_modules) | patches.entries
    pickler = writer.write(entries)
    modules = pickler.modules | (own_modules - writer.plan.missing_modules.keys())
    # 0.5.0 does not keep track of edited files.
    stale_modules: list[str] = getattr(sys.modules.get("_mcp_v8.session_imports"), "_stale_names", list)()
    manifest = {
        "names": [name for name in entries if name not in writer.failures],
        "failures": writer.failures,
        "uncertain": writer.uncertain + [name for name, value in variables.items() if pickler.is_detached_array(value)],
        "stubs": _stub_modules(),
        "lost": patches.lost + unread + sorted(own_modules - modules),
        "marks": {name: settings.marks_of(name) for name in writer.used_modules if "._" not in f".{name}"},
        "used_modules": sorted(writer.used_modules),
        "stale_modules": stale_modules,
        "earlier_absences": {name: hint for name, hint in vars(cells).get("absent_variables", {}).items() if name not in variables},
        "modules": sorted(modules),
        "emptied_caches": sorted(pickler.emptied_caches),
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
    return json.dumps({"names": names, "uses_scipy": any(module.startswith(("scipy", "sklearn")) for module in modules)})
