"""`pip` and `micropip`, within the operator's list."""

import codecs
import os
import re
import shlex
import sys
from collections.abc import Iterator
from importlib import import_module
from importlib.metadata import PackageNotFoundError, metadata
from pathlib import Path
from types import ModuleType

from . import packages, runs

# These options change nothing here, but they have a value.
IGNORED_OPTIONS = (
    *("--progress-bar", "--root-user-action", "--only-binary", "--no-binary", "--timeout", "--default-timeout", "--retries"),
    *("--cache-dir", "--upgrade-strategy", "--trusted-host", "--use-feature", "--hash"),
)
# These leave the output of `list`, `freeze` and `show` as it is.
NEUTRAL_OPTIONS = ("--disable-pip-version-check", "--no-color", "--no-cache-dir", "--local", "-l", "--all", "--format=columns")
REFUSED_OPTIONS = (
    *("-i", "--index-url", "--extra-index-url", "-f", "--find-links"),
    *("-e", "--editable", "-t", "--target", "--prefix", "-c", "--constraint", "--dry-run"),
)
# Scripts upgrade these out of habit.
INSTALLERS = ("pip", "wheel", "micropip")
FILE_DEPTH_MAX = 8
# The mark of UTF-32 starts with that of UTF-16.
BYTE_ORDER_MARKS = {
    **dict.fromkeys([codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE], "utf-32"),
    **dict.fromkeys([codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE], "utf-16"),
}
HASH_WARNING = "pip: `--hash` was ignored, because WebAssembly wheels have other hashes. Each wheel is checked against its source's hash."


def fill(module: ModuleType) -> None:
    vars(module).update({"main": main} if module.__name__ == "pip" else {"install": _micropip_install, "list": packages.versions.copy})


def main(arguments: list[str]) -> int:
    """Runs a command line, and returns its exit status."""
    command, *operands = [word for word in arguments if not word.startswith("-")] or [""]
    try:
        if command == "install":
            is_quiet = any(re.fullmatch(r"-U?q+U?|--quiet", word) for word in arguments)
            return _install(list(_requirements(arguments[arguments.index(command) + 1 :])), is_quiet=is_quiet)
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


def _requirements(arguments: list[str], directory: str = "", depth: int = 0) -> Iterator[str]:
    words = iter(arguments)
    for word in words:
        # Short options can be joined, and so can their value.
        short = re.fullmatch(r"-[qUvI]*([riefct])(.*)", word)
        option, _, value = (f"-{short[1]}", "", short[2]) if short else word.partition("=")
        if option == "--hash":
            runs.current.warn_once(HASH_WARNING)
        if option in ("-r", "--requirement"):
            yield from _read_requirements(os.path.join(directory, value or next(words, "")), depth + 1)
        elif option in REFUSED_OPTIONS:
            raise ValueError(f"{option} is not supported; packages come from the operator's sources, and are installed for this session")
        elif word in IGNORED_OPTIONS:
            next(words, None)
        elif not word.startswith("-") and word not in INSTALLERS:
            requirement, _, marker = word.partition(";")
            if not marker or _applies(marker):
                yield requirement


def _read_requirements(path: str, depth: int) -> Iterator[str]:
    if depth > FILE_DEPTH_MAX:
        raise ValueError(f"{path} includes itself")
    lines = (re.sub(r"(^|\s)#.*", "", line) for line in _decode(Path(path).read_bytes()).splitlines())
    for line in "\n".join(lines).replace("\\\n", " ").splitlines():
        line = re.sub(r"\$\{([A-Z0-9_]+)\}", lambda match: os.environ.get(match[1]) or match[0], line)
        requirement, *options = re.split(r"(?:^|\s)(?=-)", line.strip(), maxsplit=1)
        words = [requirement.strip(), *shlex.split("".join(options))]
        yield from _requirements(list(filter(None, words)), os.path.dirname(path), depth)


def _decode(data: bytes) -> str:
    marked = next((encoding for mark, encoding in BYTE_ORDER_MARKS.items() if data.startswith(mark)), None)
    declared = re.match(rb"(?:.*\n)??#.*coding[:=]\s*([-\w.]+)", data)
    return data.decode(marked or (declared[1].decode() if declared else "utf-8-sig"))


def _applies(marker: str) -> bool:
    try:
        return bool(import_module("packaging.markers").Marker(marker).evaluate())
    except ImportError:
        raise ValueError(f"the marker `{marker.strip()}` needs the package `packaging`; remove it") from None


def _install(requirements: list[str], *, is_quiet: bool) -> int:
    try:
        added = packages.download(requirements=requirements)
    except packages.InstallError as error:
        if len(requirements) > 1:
            return max(_install([requirement], is_quiet=is_quiet) for requirement in requirements)
        return _fail(str(error))
    if not is_quiet:
        names = " ".join(f"{package['name']}-{package['version']}" for package in added)
        print(f"Successfully installed {names}" if added else f"Requirement already satisfied: {' '.join(requirements)}")
    return 0


def _list(*, is_frozen: bool) -> None:
    later = {} if is_frozen else dict.fromkeys(packages.on_demand().values(), "(installs on import)")
    for name, version in sorted((later | packages.versions).items()):
        print(f"{name}=={version}" if is_frozen else f"{name:24} {version}")


async def _micropip_install(requirements: str | list[str], *_args: object, **_options: object) -> None:
    try:
        packages.download(requirements=list(_requirements([requirements] if isinstance(requirements, str) else list(requirements))))
    except packages.InstallError as error:
        raise ValueError(str(error)) from None
