"""Installs a package from the operator's list when it is first imported."""

import json
import os
import re
import site
import sys
from collections.abc import Iterable, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any, NotRequired, TypedDict

from _mcp_v8_core import install_package, list_packages

SITE_DIRECTORY = site.getsitepackages()[0]
LIBRARY_DIRECTORY = "/usr/lib"


class Package(TypedDict):
    name: str
    imports: list[str]
    depends: list[str]
    isListed: bool
    installDirectory: NotRequired[str]


# The top-level files and directories of each installed package.
installed: dict[str, list[str]] = {}


def install() -> None:
    sys.meta_path.append(_PackageFinder())


def available() -> dict[str, Package]:
    return {package["name"]: package for package in json.loads(list_packages())}


def advice() -> str:
    names = ", ".join(sorted(name for name, package in available().items() if package["isListed"]))
    offer = f"These packages can be imported without installing them: {names}." if names else "This server lists no Python packages."
    return f"{offer} The operator can add others to `packages` in the [python] table of the configuration."


def require(name: str, index: dict[str, Package], dependents: tuple[str, ...] = ()) -> None:
    """Installs the dependencies first, so that the next import can continue after a failure."""
    if name in installed or name in dependents or name not in index:
        return
    for dependency in index[name]["depends"]:
        require(_normalize(dependency), index, (*dependents, name))
    before = set(os.listdir(SITE_DIRECTORY))
    directory = LIBRARY_DIRECTORY if index[name].get("installDirectory") == "dynlib" else SITE_DIRECTORY
    if (failure := install_package(name, directory)) is not None:
        raise ImportError(f"The package {name} could not be loaded: {failure}")
    installed[name] = sorted(set(os.listdir(SITE_DIRECTORY)) - before)
    sys.path_importer_cache.pop(SITE_DIRECTORY, None)
    for entry in installed[name]:
        if entry.endswith(".libs"):
            # Not every extension module records where its bundled shared libraries are.
            os.environ["LD_LIBRARY_PATH"] = f"{os.environ.get('LD_LIBRARY_PATH', LIBRARY_DIRECTORY)}:{SITE_DIRECTORY}/{entry}"
        elif entry.endswith(".pth"):
            site.addpackage(SITE_DIRECTORY, entry, None)


def _normalize(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


class _PackageFinder:
    """The last finder, so only an import that would otherwise fail asks the node."""

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None) -> ModuleSpec | None:
        top_level = name.partition(".")[0]
        # Only a namespace package, whose path is not a list, can get a submodule from another wheel.
        if top_level in sys.stdlib_module_names or isinstance(path, list):
            return None
        index = available()
        count = len(installed)
        for package in index.values():
            if any(module.partition(".")[0] == top_level for module in package["imports"]):
                require(package["name"], index)
        return PathFinder.find_spec(name, path, target) if len(installed) > count else None

    def find_distributions(self, context: Any = None) -> Iterable[Any]:
        """Lets `importlib.metadata` find a package that has not been imported yet."""
        name = _normalize(getattr(context, "name", None) or "")
        if not name or name in installed:
            return ()
        require(name, available())
        return PathFinder.find_distributions(context) if name in installed else ()
