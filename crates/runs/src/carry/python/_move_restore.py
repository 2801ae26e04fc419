"""Runs in the new heap, and loads the values. If any fails, the node discards the heap and extracts the others again."""

import builtins
import importlib
import json
import os
import pickle
import sys
import warnings
from contextlib import suppress
from typing import Any

import _move_rebuild as rebuild
import _move_settings as settings

Report = dict[str, object]

# These describe the interpreter, not the session.
INTERPRETER_VARIABLES = ("LD_LIBRARY_PATH", "PYTHON", "PWD", "_")


class _Unpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        if module == "__main__":
            raise pickle.UnpicklingError(f"it refers to {name} only by name")
        return super().find_class(module, name)

    def persistent_load(self, value: object) -> object:
        """The identifier of a library's object is a call that has found it."""
        return value


def _install(distribution: str, version: str) -> None:
    """Prefers the version that has made the values. The import reports a failure."""
    packages = sys.modules["_mcp_v8.packages"]
    if distribution in packages.installed or distribution in packages.available():
        return
    for requirement in f"{distribution}=={version}", distribution:
        with suppress(ImportError):
            packages.download(requirements=[requirement])
            return


def _import_modules(manifest: dict[str, Any]) -> dict[str, str]:
    """Returns why each module that is needed cannot be imported."""
    missing = {}
    for module in manifest["modules"]:
        if distribution := manifest["distributions"].get(module.partition(".")[0]):
            _install(*distribution)
        try:
            importlib.import_module(module)
        except MemoryError:
            raise
        except BaseException as error:
            missing[module] = f"failed to import with {type(error).__name__}"
    for module in manifest["submodules"]:
        # Code that needs a missing one gets an AttributeError.
        with suppress(Exception):
            importlib.import_module(module)
    return missing


def _prepare(name: str, value: Any) -> None:
    if name == "environment":
        os.environ.update({key: text for key, text in value.items() if not (key in os.environ and key.startswith(INTERPRETER_VARIABLES))})
        if "TZ" in value:
            sys.modules["time"].tzset()
    elif name == "path":
        search_path = vars(sys)["path"]
        search_path[:0] = [entry for entry, is_first in value if is_first]
        search_path += [entry for entry, _is_first in value if entry not in search_path]
    elif name == "directory":
        os.makedirs(value, exist_ok=True)
        os.chdir(value)


def _create_files(files: list[tuple[str, bytes | None]]) -> None:
    for path, contents in files:
        if contents is None:
            os.makedirs(path, exist_ok=True)
        elif not os.path.exists(path):
            with open(path, "wb") as file:
                file.write(contents)


def _apply(name: str, value: Any) -> None:
    match name.split(" "):
        case ["private", "files"]:
            _create_files(value)
        case ["setting", position, _module, *key]:
            settings.write(int(position), " ".join(key), value)
        case ["module", module, attribute]:
            setattr(importlib.import_module(module), attribute, value)
        case ["module", module, owner, attribute]:
            setattr(getattr(importlib.import_module(module), owner), attribute, value)
        case _:
            vars(sys.modules["__main__"])[name] = value


def _place_of(name: str) -> str:
    """How code would write an entry."""
    kind, *path = name.split(" ")
    return ".".join(path[1:] if kind == "setting" else path) or kind


def _load(names: list[str]) -> tuple[dict[str, Any], dict[str, str]]:
    """Returns the entries, or the first one that fails."""
    entries = {}
    with open(f"{rebuild.DIRECTORY}/values", "rb") as file:
        unpickler = _Unpickler(file)
        for name in names:
            try:
                with warnings.catch_warnings(record=True) as caught:
                    warnings.simplefilter("always")
                    entries[name] = unpickler.load()
            except MemoryError:
                raise
            except Exception as error:
                return {}, {name: f"it cannot be rebuilt: {str(error)[:120] or type(error).__name__}"}
            if any("Version" in warning.category.__name__ for warning in caught):
                return {}, {name: "another version of its package has made it"}
            if name.startswith("setting "):
                # Loading can depend on it, as mpmath's numbers do on the precision. It is applied again afterwards.
                with suppress(Exception):
                    _apply(name, entries[name])
    return entries, {}


def _unequal_places(manifest: dict[str, Any]) -> list[str]:
    """The public data of libraries that differs from the old heap's."""
    places = []
    for module, old_marks in manifest["marks"].items():
        marks = settings.marks_of(module)
        places += [place for place, mark in old_marks.items() if marks.get(place) != mark]
    return places


def _remarks(manifest: dict[str, Any], lost: list[str]) -> list[tuple[str, list[str]]]:
    """Sentences, and the names that each applies to."""
    versions = sys.modules["_mcp_v8.packages"].versions
    used = {tuple(found) for module in manifest["used_modules"] if (found := manifest["distributions"].get(module.partition(".")[0]))}
    changed = [f"{name} {versions[name]} (was {old})" for name, old in used if versions.get(name, old) != old]
    lost = [*lost, *manifest["lost"], *(_place_of(name) for name in manifest["failures"] if " " in name)]
    lost += [f"sys.modules[{name!r}]" for name in manifest["stubs"] if name not in sys.modules and not name.startswith("_")]
    uncertain = list(map(_place_of, manifest["uncertain"]))
    return [
        ("These parts of Python's modules could not be copied, and have their initial values until you set them again", lost),
        ("These Python values were copied by their library's rules, which change some of their fields or links", uncertain),
        ("These Python modules now have the code of their edited files", manifest["stale_modules"]),
        ("The private state of these Python packages is reset", [name for name, _version in used]),
        ("These Python packages have other versions", changed),
        ("The caches of these functions are empty", manifest["emptied_caches"]),
    ]


def restore() -> Report:
    with open(f"{rebuild.DIRECTORY}/manifest") as file:
        manifest = json.load(file)
    cells = sys.modules["_mcp_v8.cells"]
    cells.forget_all()
    cells.sources.update(manifest["sources"])
    cells.retain()
    for name, value in manifest["settings"].items():
        _prepare(name, value)
    if missing := _import_modules(manifest):
        return {"failures": {"modules": missing, "variables": {}}}
    entries, failures = _load(manifest["names"])
    if failures:
        return {"failures": {"modules": {}, "variables": failures}}

    namespace = vars(sys.modules["__main__"])
    lost = []
    # Patches come last, because they may replace what this script uses.
    for name, value in entries.items():
        try:
            _apply(name, value)
        except MemoryError:
            raise
        except Exception:
            lost.append(_place_of(name))
    absent = {name: reason for name, reason in manifest["failures"].items() if " " not in name}
    hints = manifest["earlier_absences"] | {
        name: f"{name} was not carried when this session moved to a new engine, because {reason}. Define it again."
        for name, reason in absent.items()
    }
    cells.absent_variables.update(hints)
    namespace.update({name: rebuild.AbsentVariable(hint) for name, hint in hints.items() if hasattr(builtins, name)})
    return {
        "absent": list(absent.items()),
        "remarks": _remarks(manifest, lost + _unequal_places(manifest)),
        "has_imported_files": any(rebuild.is_session_module(sys.modules.get(module)) for module in manifest["modules"]),
    }
