"""Reads catalog.toml, the list of test suites."""

import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


@dataclass(frozen=True)
class Suite:
    name: str
    covers: str
    # Bash code, run at the top of the repository. "$@" holds the filters and the arguments after `--`, and
    # TARGET_DIRECTORY names Cargo's target directory.
    command: str
    # The arguments that pass one filter, `{}`, to the command. Empty if the suite cannot select tests.
    filter: str = ""
    # Keys of [binaries]. Each becomes a variable with the binary's path.
    binaries: Sequence[str] = ("PROGRAM",)
    # Keys of [prerequisites].
    needs: Sequence[str] = ()
    # Requirements files. The variable PYTHON names an interpreter that has these packages.
    requirements: Sequence[str] = ()
    # Patterns of the test files that the command runs without naming them.
    files: Sequence[str] = ()
    in_ci: bool = True


@dataclass(frozen=True)
class Binary:
    # Relative to target/debug.
    path: str
    # The argument of `cargo build` that selects it.
    target: str


@dataclass(frozen=True)
class Prerequisite:
    # Bash code that succeeds if the prerequisite is met.
    check: str
    # Either the Debian package to install, or advice for the user.
    package: str = ""
    remedy: str = ""


_tables = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
SUITES: dict[str, Suite] = {name: Suite(name, **fields) for name, fields in _tables["suites"].items()}
BINARIES: dict[str, Binary] = {name: Binary(**fields) for name, fields in _tables["binaries"].items()}
PREREQUISITES: dict[str, Prerequisite] = {name: Prerequisite(**fields) for name, fields in _tables["prerequisites"].items()}
HELPERS: list[str] = _tables["helpers"]
