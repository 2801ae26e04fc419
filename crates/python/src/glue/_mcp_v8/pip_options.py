"""Reads the command line of `pip install` and its requirements files. Every option is obeyed, or raises `ValueError`."""

import codecs
import optparse
import os
import re
import shlex
from dataclasses import dataclass, field
from importlib import import_module
from pathlib import Path
from typing import Any, NoReturn

from .packages import normalize

# These concern the output, the cache, the network, source builds or the system's Python, so they change nothing here.
NEUTRAL_FLAGS = (
    *("-v", "--verbose", "-y", "--yes", "--no-input", "--no-color", "--disable-pip-version-check", "--no-python-version-warning"),
    *("--no-warn-script-location", "--no-warn-conflicts", "--no-cache-dir", "--no-cache", "--no-clean", "--compile", "--no-compile"),
    *("--user", "--system", "--break-system-packages", "--prefer-binary", "--no-build-isolation", "--use-pep517"),
)
NEUTRAL_OPTIONS = (
    *("--progress-bar", "--root-user-action", "--only-binary", "--timeout", "--default-timeout", "--retries", "--resume-retries"),
    *("--cache-dir", "--trusted-host", "--use-feature", "--exists-action"),
)
# The node's name for each flag that it obeys. A reinstallation gets the newest version too.
RESOLVER_FLAGS = {
    "upgrades": ("-U", "--upgrade", "--force-reinstall", "-I", "--ignore-installed"),
    "omits_dependencies": ("--no-deps", "--no-dependencies"),
    "allows_prereleases": ("--pre",),
    "requires_hashes": ("--require-hashes",),
}
REFUSED_VARIABLES = ("INDEX_URL", "EXTRA_INDEX_URL", "FIND_LINKS", "NO_INDEX", "NO_BINARY", "TARGET", "PREFIX", "DRY_RUN", "CONFIG_FILE")
FLAG_VARIABLES = ("UPGRADE", "FORCE_REINSTALL", "NO_DEPS", "PRE", "REQUIRE_HASHES")
# Scripts upgrade these out of habit.
INSTALLERS = ("pip", "wheel", "micropip")
FILE_DEPTH_MAX = 8
# The mark of UTF-32 starts with that of UTF-16.
BYTE_ORDER_MARKS = {
    **dict.fromkeys([codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE], "utf-32"),
    **dict.fromkeys([codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE], "utf-16"),
}


def unsupported(option: str) -> ValueError:
    return ValueError(f"{option} is not supported; remove it. Wheels come from the operator's sources, and are installed for this session")


def name_of(requirement: str) -> str:
    return normalize(re.split(r"[^\w.-]", requirement.strip(), maxsplit=1)[0])


@dataclass
class Request:
    """What to install."""

    requirements: list[str] = field(default_factory=list)
    constraints: list[str] = field(default_factory=list)
    hashes: dict[str, list[str]] = field(default_factory=dict)
    flags: set[str] = field(default_factory=set)
    is_quiet: bool = False

    def fields(self) -> dict[str, Any]:
        """The request's fields for the node, other than `requirements`. An older node refuses them, so none is empty."""
        options = {**dict.fromkeys(sorted(self.flags), True), **({"hashes": self.hashes} if self.hashes else {})}
        return {name: value for name, value in (("constraints", self.constraints), ("options", options)) if value}

    def add(self, line: str, hashes: list[str] | None = None, *, is_constraint: bool = False) -> None:
        requirement, _, marker = (part.strip() for part in line.partition(";"))
        if requirement in INSTALLERS or (marker and not _applies(marker)):
            return
        (self.constraints if is_constraint else self.requirements).append(requirement)
        if hashes:
            digests = [text.removeprefix("sha256:").lower() for text in hashes if text.startswith("sha256:")]
            if not digests:
                raise ValueError(f"--hash={hashes[0]} is not supported; give a SHA-256 hash for {requirement}")
            # As in pip, a wheel must satisfy every line that has hashes for it.
            earlier = self.hashes.get(name_of(requirement), digests)
            self.hashes[name_of(requirement)] = [digest for digest in digests if digest in earlier]
            self.flags.add("requires_hashes")

    def read_arguments(self, arguments: list[str]) -> None:
        options, operands = _Parser().parse_args(arguments if "--isolated" in arguments else [*_environment_options(), *arguments])
        if options.hashes:
            raise ValueError("--hash belongs after a requirement in a requirements file; pass that file with -r")
        self._apply(options, "", 0)
        for operand in operands:
            self.add(operand)

    def _apply(self, options: optparse.Values, directory: str, depth: int) -> None:
        self.is_quiet |= bool(options.quiet)
        self.flags.update(flag for flag in RESOLVER_FLAGS if getattr(options, flag))
        for paths, is_constraint in (options.constraints, True), (options.requirements, False):
            for path in paths or ():
                self._read_file(os.path.join(directory, path), depth + 1, is_constraint=is_constraint)

    def _read_file(self, path: str, depth: int, *, is_constraint: bool) -> None:
        if depth > FILE_DEPTH_MAX:
            raise ValueError(f"{path} includes itself")
        parser = _Parser()
        lines = (re.sub(r"(^|\s)#.*", "", line) for line in _decode(Path(path).read_bytes()).splitlines())
        for line in "\n".join([*lines, ""]).replace("\\\n", "").splitlines():
            line = re.sub(r"\$\{([A-Z0-9_]+)\}", lambda match: os.environ.get(match[1]) or match[0], line)
            requirement, *words = re.split(r"(?:^|\s)(?=-)", line.strip(), maxsplit=1)
            options, operands = parser.parse_args(shlex.split("".join(words)))
            if operands or (options.hashes and not requirement):
                raise ValueError(f"{path} has the invalid line `{line.strip()}`; write one requirement, followed by its options")
            self._apply(options, os.path.dirname(path), depth)
            if requirement:
                self.add(requirement, options.hashes, is_constraint=is_constraint)


class _Parser(optparse.OptionParser):
    """pip uses optparse too, so joined and abbreviated options mean the same."""

    def __init__(self) -> None:
        super().__init__(add_help_option=False, prog="pip")
        self.add_option(*NEUTRAL_FLAGS, "--isolated", action="store_true", dest="neutral")
        self.add_option(*NEUTRAL_OPTIONS, dest="neutral")
        self.add_option("--upgrade-strategy", choices=["only-if-needed"])
        self.add_option("-q", "--quiet", action="store_true")
        self.add_option("-r", "--requirement", action="append", dest="requirements")
        self.add_option("-c", "--constraint", action="append", dest="constraints")
        self.add_option("--hash", action="append", dest="hashes")
        for flag, names in RESOLVER_FLAGS.items():
            self.add_option(*names, action="store_true", dest=flag)

    def error(self, message: str) -> NoReturn:
        option = re.search(r"-[\w-]+", message)
        raise unsupported(f"{option[0]} in this form" if option and self.has_option(option[0]) else option[0] if option else message)


def _environment_options() -> list[str]:
    def is_set(name: str) -> bool:
        return os.environ.get(f"PIP_{name}", "").lower() not in ("", "0", "false", "no", "off")

    for name in filter(is_set, REFUSED_VARIABLES):
        raise unsupported(f"the variable PIP_{name}")
    files = [f"--{name.lower()}={path}" for name in ("CONSTRAINT", "REQUIREMENT") for path in os.environ.get(f"PIP_{name}", "").split()]
    return [*files, *(f"--{name.lower().replace('_', '-')}" for name in filter(is_set, FLAG_VARIABLES))]


def _decode(data: bytes) -> str:
    marked = next((encoding for mark, encoding in BYTE_ORDER_MARKS.items() if data.startswith(mark)), None)
    declared = re.match(rb"(?:.*\n)??#.*coding[:=]\s*([-\w.]+)", data)
    return data.decode(marked or (declared[1].decode() if declared else "utf-8-sig"))


def _applies(marker: str) -> bool:
    try:
        return bool(import_module("packaging.markers").Marker(marker).evaluate())
    except ImportError:
        raise ValueError(f"the marker `{marker}` needs the package `packaging`; remove it") from None
