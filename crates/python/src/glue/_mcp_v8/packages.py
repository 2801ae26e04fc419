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

from _mcp_v8_core import install_package, list_on_demand, list_packages, resolve_packages

from . import preloaded, runs, stand_ins
from .callers import is_user_code

SITE_DIRECTORY = site.getsitepackages()[0]
LIBRARY_DIRECTORY = "/usr/lib"
# Many libraries try to import this large package, and work as well without it.
EXPLICIT_MODULES = ("pyarrow",)
METADATA_START = "# /// script"
# The modules between an import statement and a finder.
IMPORT_MACHINERY = ("importlib", "_frozen_importlib", "_mcp_v8", "runpy")
# For the modules and packages of drivers that cannot work here, the URL scheme and the driver that do.
NATIVE_DRIVERS = {
    **dict.fromkeys(("asyncpg", "psycopg", "psycopg2"), ("postgresql", "pg8000")),
    **dict.fromkeys(("mariadb", "MySQLdb", "mysqlclient"), ("mysql", "pymysql")),
}


class Package(TypedDict):
    name: str
    version: str
    imports: list[str]
    depends: list[str]
    isListed: bool
    installDirectory: NotRequired[str]
    path: NotRequired[str]


class InstallError(ImportError):
    """The node cannot supply a package."""


class DeniedError(InstallError):
    """The operator's list does not allow a package."""


# The top-level files and directories of each installed package.
installed: dict[str, list[str]] = {}
versions: dict[str, str] = {}
# The hashes that `pip install` was given. If it has failed, an import must not install another wheel instead.
required_hashes: dict[str, list[str]] = {}
# False while the template is built, in which libraries probe for their optional dependencies.
may_download = True


def install() -> None:
    preloaded.install()
    sys.meta_path.append(_PackageFinder())


def available() -> dict[str, Package]:
    return {package["name"]: package for package in json.loads(list_packages())}


def on_demand() -> dict[str, str]:
    """The packages that download on first import, by module."""
    return {module: name for name, module in json.loads(list_on_demand())["packages"]} if may_download else {}


def advice() -> str:
    names = ", ".join(sorted([*(name for name, package in available().items() if package["isListed"]), *on_demand().values()]))
    offer = f"These packages can be imported without installing them: {names}." if names else "This server lists no Python packages."
    if patterns := ", ".join(f"{prefix}*" for prefix in json.loads(list_on_demand())["prefixes"]):
        offer += f" `%pip install NAME` installs those that match {patterns}."
    return f"{offer} The operator can add others to `packages` in the [python] table of the configuration."


def driver_advice(name: str) -> str | None:
    """`name` is a module or a requirement, such as `psycopg2-binary==2.9`."""
    driver = re.split(r"\W", name, maxsplit=1)[0]
    if driver not in NATIVE_DRIVERS:
        return None
    scheme, module = NATIVE_DRIVERS[driver]
    return (
        f"{driver} has native code, which cannot run here. Pass a plain {scheme}:// URL, without a driver's name, to "
        f"sqlalchemy.create_engine or pandas.read_sql; the engine's raw_connection() has cursor(). Or import {module}."
    )


def require(name: str, index: dict[str, Package], dependents: tuple[str, ...] = ()) -> None:
    """Installs the dependencies first, so that the next import can continue after a failure."""
    if name in installed or name in dependents or name not in index:
        return
    for dependency in index[name]["depends"]:
        require(normalize(dependency), index, (*dependents, name))
    _unpack(index[name])


def download(**wanted: object) -> list[Package]:
    """Installs a list of `requirements`, or the package of a `module`. Returns the added packages."""
    reply = json.loads(resolve_packages(json.dumps({"wanted": wanted, "installed": versions})))
    if "failure" in reply:
        raise (DeniedError if reply.get("isDenied") else InstallError)(reply["failure"])
    index = {package["name"]: package for package in reply["wheels"]}
    for name in index:
        require(name, index)
    return list(index.values())


def obey_metadata(source: str) -> None:
    """Installs what a script declares in its header, if it has one."""
    if METADATA_START in source:
        from .pip import install_script_dependencies

        install_script_dependencies(source)


def _unpack(package: Package) -> None:
    name = package["name"]
    before = set(os.listdir(SITE_DIRECTORY))
    directory = LIBRARY_DIRECTORY if package.get("installDirectory") == "dynlib" else SITE_DIRECTORY
    is_restored = preloaded.restore_files(package.get("path"))
    if not is_restored and (failure := install_package(name, directory, package.get("path"))) is not None:
        raise InstallError(f"The package {name} could not be loaded: {failure}")
    versions[name] = package["version"]
    installed[name] = sorted(set(os.listdir(SITE_DIRECTORY)) - before)
    sys.path_importer_cache.pop(SITE_DIRECTORY, None)
    for entry in installed[name]:
        if entry.endswith(".libs"):
            # Not every extension module records where its bundled shared libraries are.
            os.environ["LD_LIBRARY_PATH"] = f"{os.environ.get('LD_LIBRARY_PATH', LIBRARY_DIRECTORY)}:{SITE_DIRECTORY}/{entry}"
        elif entry.endswith(".pth"):
            site.addpackage(SITE_DIRECTORY, entry, None)


def normalize(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def is_explicit_import() -> bool:
    """Whether the user needs the module. Libraries also try many names that nobody should download."""
    frame = sys._getframe().f_back
    while frame is not None and str(frame.f_globals.get("__name__")).startswith(IMPORT_MACHINERY):
        frame = frame.f_back
    if frame is not None and frame.f_code.co_name == "import_optional_dependency":
        return bool(frame.f_locals.get("errors") == "raise")
    return is_user_code(frame)


def _download_module(module: str) -> None:
    """A failure looks like a missing module, so that code can do without it. The run's error then gets the cause."""
    name = on_demand().get(module)
    hashes = {package: digests for package, digests in required_hashes.items() if package not in versions}
    fields = {"options": {"hashes": hashes}} if hashes else {}
    try:
        if name is not None and module not in EXPLICIT_MODULES:
            download(requirements=[name], **fields)
        elif may_download and module not in stand_ins.MODULES and is_explicit_import():
            download(module=module, **fields)
    except DeniedError:
        pass
    except InstallError as error:
        runs.current.import_failures[module] = f"The package for {module} could not be installed: {error}"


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
        if len(installed) == count and path is None:
            _download_module(name)
        if len(installed) > count:
            return preloaded.finder.find_spec(name, path, target) or PathFinder.find_spec(name, path, target)
        return stand_ins.find_spec(name) if name in stand_ins.MODULES and is_explicit_import() else None

    def find_distributions(self, context: Any = None) -> Iterable[Any]:
        """Lets `importlib.metadata` find a package that has not been imported yet."""
        name = normalize(getattr(context, "name", None) or "")
        if not name or name in installed:
            return ()
        require(name, available())
        for module, package in on_demand().items():
            if package == name and name not in installed:
                _download_module(module)
        return PathFinder.find_distributions(context) if name in installed else ()
