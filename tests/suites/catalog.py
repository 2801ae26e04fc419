"""Reads catalog.toml, the list of test suites."""

import re
import shlex
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from fnmatch import fnmatch
from functools import cached_property
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FIRST_TIER = "first"
PYTEST_GROUP = "pytest"
PROFILES = ("dev", "release")
SCHEDULES = ("parallel", "alone", "during-build")


def main_file(module: str) -> str:
    """The file that `python3 -m MODULE` runs."""
    path = module.replace(".", "/")
    return f"{path}/__main__.py" if (ROOT / path).is_dir() else f"{path}.py"


@dataclass(frozen=True)
class Suite:
    name: str
    covers: str
    # Bash code, run at the top of the repository. "$@" holds the filters and the arguments after `--`, and
    # TARGET_DIRECTORY names Cargo's target directory.
    command: str = ""
    # The arguments that pass one filter, `{}`, to the command. Empty if the command cannot select tests.
    filter: str = ""
    # The directories, files or test ids that pytest runs after the command. pytest then gets the filters and arguments.
    tests: Sequence[str] = ()
    # Keys of [binaries]. Each becomes a variable with the binary's path.
    binaries: Sequence[str] = ("PROGRAM",)
    # One of PROFILES: how the runner, or the command itself, builds the binaries.
    profile: str = "dev"
    # Keys of [prerequisites].
    needs: Sequence[str] = ()
    # A dependency group in tests/pyproject.toml. The variable PYTHON names an interpreter that has its packages and pytest.
    group: str = ""
    # Patterns of the test files that the command runs without naming them.
    files: Sequence[str] = ()
    # A key of [parts]: the first tier, a part of the full tier, or a part that runs only on request.
    part: str = ""
    # The CPU time that the suite may take with a debug build on a 2 GHz core.
    budget_secs: int = 0
    # One of SCHEDULES. A suite runs alone if it measures time, calls Cargo, or keeps all CPUs busy.
    schedule: str = "parallel"

    @property
    def timeout_secs(self) -> int:
        """After this time, CI considers the suite hung."""
        return 900 + 3 * self.budget_secs

    @property
    def script(self) -> str:
        """The Bash code that runs the whole suite."""
        return f'{self.command}\n"$PYTHON" -m pytest {shlex.join(self.tests)} "$@"' if self.tests else self.command

    @property
    def filter_template(self) -> str:
        return "--match={}" if self.tests else self.filter

    @property
    def python_group(self) -> str:
        """Empty if the suite needs no Python environment."""
        return self.group or (PYTEST_GROUP if self.tests else "")

    @cached_property
    def programs(self) -> list[str]:
        """The test files that the command names, as paths or as Python modules."""
        modules = re.findall(r"-m (tests\.[\w.]+)", self.command)
        return [*re.findall(r"\b(?:sdk/)?tests/[\w./-]+", self.command), *map(main_file, modules)]

    def runs(self, file: str) -> bool:
        """Whether the suite runs the whole file."""
        is_test_module = fnmatch(file.rpartition("/")[2], "test_*.py")
        is_collected = is_test_module and any(f"{file}/".startswith(f"{selection}/") for selection in self.tests)
        return is_collected or any(fnmatch(file, pattern) for pattern in (*self.programs, *self.files))


@dataclass(frozen=True)
class Binary:
    # Relative to the profile's directory, such as target/debug.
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
PARTS_ON_REQUEST: list[str] = _tables["parts_on_request"]
# The suites that `.ci/run --full` runs without arguments. Every test must be in one of them.
TIER_SUITES: list[Suite] = [suite for suite in SUITES.values() if suite.part not in PARTS_ON_REQUEST]
FIRST_TIER_BUDGET_SECS: int = _tables["first_tier_budget_secs"]
HELPERS: list[str] = _tables["helpers"]
DEPENDENCY_GROUPS: dict[str, list[str]] = tomllib.loads((ROOT / "tests/pyproject.toml").read_text())["dependency-groups"]
