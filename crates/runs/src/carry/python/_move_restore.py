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

Report = dict[str, object]

# These describe the interpreter, not the session.
INTERPRETER_VARIABLES = ("LD_LIBRARY_PATH", "PYTHON", "HOME", "PATH", "PWD", "_")


class _Unpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        if module == "__main__":
            raise pickle.UnpicklingError(f"it refers to {name} only by name")
        return super().find_class(module, name)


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


def _apply_setting(name: str, value: Any) -> None:
    if name == "environment":
        os.environ.update({key: text for key, text in value.items() if not (key in os.environ and key.startswith(INTERPRETER_VARIABLES))})
        if "TZ" in value:
            sys.modules["time"].tzset()
    elif name == "path":
        search_path = vars(sys)["path"]
        search_path[:0] = [entry for entry, is_first in value if is_first]
        search_path += [entry for entry, _is_first in value if entry not in search_path]
    elif name == "files":
        for path, contents in value:
            if contents is None:
                os.makedirs(path, exist_ok=True)
            elif not os.path.exists(path):
                with open(path, "wb") as file:
                    file.write(contents)
    elif name == "directory":
        os.makedirs(value, exist_ok=True)
        os.chdir(value)
    elif name == "random":
        importlib.import_module("random").setstate(value)
    elif name == "numpy.random":
        importlib.import_module("numpy.random").set_state(value)
    elif name == "decimal":
        importlib.import_module("decimal").setcontext(value)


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
    return entries, {}


def _remarks(manifest: dict[str, Any]) -> list[str]:
    remarks = []
    versions = sys.modules["_mcp_v8.packages"].versions
    used = {tuple(found) for module in manifest["modules"] if (found := manifest["distributions"].get(module.partition(".")[0]))}
    if changed := [f"{name} {versions[name]} (was {old})" for name, old in sorted(used) if versions.get(name, old) != old]:
        remarks.append(f"These Python packages have other versions: {', '.join(changed)}")
    if reset := [".".join(name.split()[1:]) for name in manifest["failures"] if " " in name]:
        remarks.append(f"These parts of modules have their initial values: {', '.join(reset)}")
    if manifest["emptied_caches"]:
        remarks.append(f"The caches of these functions are empty: {', '.join(manifest['emptied_caches'])}")
    return remarks


def restore() -> Report:
    with open(f"{rebuild.DIRECTORY}/manifest") as file:
        manifest = json.load(file)
    cells = sys.modules["_mcp_v8.cells"]
    cells.forget_all()
    cells.sources.update(manifest["sources"])
    cells.retain()
    for name, value in manifest["settings"].items():
        _apply_setting(name, value)
    if missing := _import_modules(manifest):
        return {"failures": {"modules": missing, "variables": {}}}
    entries, failures = _load(manifest["names"])
    if failures:
        return {"failures": {"modules": {}, "variables": failures}}

    namespace = vars(sys.modules["__main__"])
    for name, value in entries.items():
        match name.split(" "):
            case ["setting", setting]:
                _apply_setting(setting, value)
            case ["module", module, attribute]:
                setattr(sys.modules[module], attribute, value)
            case ["module", module, owner, attribute]:
                setattr(getattr(sys.modules[module], owner), attribute, value)
            case ["builtin", attribute]:
                setattr(builtins, attribute, value)
            case _:
                namespace[name] = value
    absent = {name: reason for name, reason in manifest["failures"].items() if " " not in name}
    hints = manifest["earlier_absences"] | {
        name: f"{name} was not carried when this session moved to a new engine, because {reason}. Define it again."
        for name, reason in absent.items()
    }
    cells.absent_variables.update(hints)
    namespace.update({name: rebuild.AbsentVariable(hint) for name, hint in hints.items() if hasattr(builtins, name)})
    return {
        "absent": list(absent.items()),
        "remarks": _remarks(manifest),
        "has_imported_files": any(rebuild.is_session_module(sys.modules.get(module)) for module in manifest["modules"]),
    }
