"""Reads catalog.toml, the list of test suites."""

import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FIRST_TIER = "first"
SCHEDULES = ("parallel", "alone", "during-build")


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
    # A key of [parts]: the first tier, or a part of the full tier.
    part: str = ""
    # The CPU time that the suite may take with a debug build on a 2 GHz core.
    budget_secs: int = 0
    # One of SCHEDULES. A suite runs alone if it measures time, calls Cargo, or keeps all CPUs busy.
    schedule: str = "parallel"

    @property
    def timeout_secs(self) -> int:
        """After this time, CI considers the suite hung."""
        return 900 + 3 * self.budget_secs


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
    # Set for what CI cannot install. CI then reports the suites that need it as skipped.
    is_optional: bool = False


_tables = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
SUITES: dict[str, Suite] = {name: Suite(name, **fields) for name, fields in _tables["suites"].items()}
BINARIES: dict[str, Binary] = {name: Binary(**fields) for name, fields in _tables["binaries"].items()}
PREREQUISITES: dict[str, Prerequisite] = {name: Prerequisite(**fields) for name, fields in _tables["prerequisites"].items()}
PARTS: dict[str, str] = _tables["parts"]
FIRST_TIER_BUDGET_SECS: int = _tables["first_tier_budget_secs"]
HELPERS: list[str] = _tables["helpers"]
