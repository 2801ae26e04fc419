"""`pip`, `micropip` and a script's inline metadata, within the operator's list."""

import ast
import re
import sys
import tomllib
from importlib.metadata import PackageNotFoundError, metadata
from types import ModuleType

from . import packages, runs
from .pip_options import Request, name_of, unsupported

# These leave the output of `list`, `freeze` and `show` as it is.
NEUTRAL_OPTIONS = ("--disable-pip-version-check", "--no-color", "--no-cache-dir", "--local", "-l", "--all", "--format=columns")


def fill(module: ModuleType) -> None:
    vars(module).update({"main": main} if module.__name__ == "pip" else {"install": _micropip_install, "list": packages.versions.copy})


def main(arguments: list[str]) -> int:
    """Runs a command line, and returns its exit status."""
    command, *operands = [word for word in arguments if not word.startswith("-")] or [""]
    try:
        if command == "install":
            request = Request()
            position = arguments.index(command)
            request.read_arguments(arguments[:position] + arguments[position + 1 :])
            return _install(request, request.requirements)
        options = [word for word in arguments if word.startswith("-") and word not in (*NEUTRAL_OPTIONS, "--format=freeze")]
        if options and command in ("list", "freeze", "show"):
            return _fail(f"`pip {command}` does not support {options[0]} in this sandbox")
        if command in ("list", "freeze"):
            _list(is_frozen=command == "freeze" or "--format=freeze" in arguments)
        elif command == "show":
            for fields in map(metadata, operands):
                print(*(f"{field}: {fields.get(field)}" for field in ("Name", "Version", "Summary")), sep="\n")
        else:
            return _fail("only the commands install, list, freeze and show are supported")
    except (OSError, ValueError, LookupError, PackageNotFoundError) as error:
        return _fail(str(error))
    return 0


def _fail(message: str) -> int:
    print(f"ERROR: {message}", file=sys.stderr)
    # Code often discards pip's output and status.
    runs.current.warn_once(f"pip: {message}")
    return 1


def install_script_dependencies(source: str) -> None:
    """Obeys inline script metadata (PEP 723). Otherwise, the script's imports would install other versions."""
    block = re.search(rf"(?m)^\ufeff?{packages.METADATA_START}\r?\n((?:#(?: .*)?\r?\n)+)# ///\r?$", source)
    if block is None or not _is_complete(source[: block.start()]):
        return
    try:
        fields = tomllib.loads(re.sub(r"(?m)^# ?", "", block[1]))
        request = Request()
        for line in fields.get("dependencies", ()):
            request.add(line)
        for key in fields.get("tool", {}).get("uv", ()):
            raise ValueError(f"`{key}` in [tool.uv] is not supported; remove it")
        python = {"python": fields["requires-python"]} if "requires-python" in fields else {}
        packages.download(requirements=request.requirements, **python)
    except (ValueError, packages.InstallError) as error:
        raise ImportError(f"the script's `{packages.METADATA_START}` block cannot be satisfied: {error}") from None


def _is_complete(code: str) -> bool:
    """If not, what follows is in a string or a cell magic, and so belongs to another script."""
    try:
        ast.parse(code.removeprefix("\ufeff"))
    except SyntaxError:
        return False
    return True


def _download(request: Request, requirements: list[str]) -> list[packages.Package]:
    for requirement in requirements:
        packages.required_hashes.pop(name_of(requirement), None)
    packages.required_hashes.update(request.hashes)
    return packages.download(requirements=requirements, **request.fields())


def _install(request: Request, requirements: list[str]) -> int:
    try:
        added = _download(request, requirements)
    except packages.InstallError as error:
        # With hashes, pip installs everything or nothing.
        if len(requirements) > 1 and "requires_hashes" not in request.flags:
            return max(_install(request, [requirement]) for requirement in requirements)
        if advice := packages.driver_advice(" ".join(requirements)):
            return _fail(f"{error}\n{advice}")
        is_upgrade = "upgrades" in request.flags and any(name_of(requirement) in packages.versions for requirement in requirements)
        return _fail(f"{error}. An installed package cannot be upgraded; to keep it, omit --upgrade" if is_upgrade else str(error))
    if not request.is_quiet:
        names = " ".join(f"{package['name']}-{package['version']}" for package in added)
        print(f"Successfully installed {names}" if added else f"Requirement already satisfied: {' '.join(requirements)}")
    return 0


def _list(*, is_frozen: bool) -> None:
    later = {} if is_frozen else dict.fromkeys(packages.on_demand().values(), "(installs on import)")
    for name, version in sorted((later | packages.versions).items()):
        print(f"{name}=={version}" if is_frozen else f"{name:24} {version}")


async def _micropip_install(
    requirements: str | list[str],
    keep_going: bool = False,
    deps: bool = True,
    credentials: str | None = None,
    pre: bool = False,
    index_urls: object = None,
    *,
    constraints: list[str] | None = None,
    reinstall: bool = False,
    verbose: object = None,
) -> None:
    """Has micropip's signature. `keep_going` and `verbose` only change its messages, and a conflict fails despite `reinstall`."""
    if index_urls or credentials:
        raise unsupported("`index_urls`" if index_urls else "`credentials`")
    request = Request()
    request.flags = {flag for flag, is_set in (("omits_dependencies", not deps), ("allows_prereleases", pre)) if is_set}
    for line in [requirements] if isinstance(requirements, str) else requirements:
        request.add(line)
    for line in constraints or ():
        request.add(line, is_constraint=True)
    try:
        _download(request, request.requirements)
    except packages.InstallError as error:
        raise ValueError(str(error)) from None
