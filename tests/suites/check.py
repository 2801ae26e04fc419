#!/usr/bin/env python3
"""Checks that every test is in a tier, and that tests/README.md and docs/compatibility.md agree with the catalog.

With --write, updates the tables in tests/README.md first.
"""

import os
import re
import subprocess
import sys
from collections.abc import Collection, Iterator
from fnmatch import fnmatch
from functools import cache
from pathlib import Path, PurePath

import compatibility
import rust_sources
from catalog import (
    BINARIES,
    DEPENDENCY_GROUPS,
    FIRST_TIER,
    FIRST_TIER_BUDGET_SECS,
    HELPERS,
    PARTS,
    PREREQUISITES,
    PROFILES,
    ROOT,
    SCHEDULES,
    SUITES,
    TIER_SUITES,
    Suite,
)

README = ROOT / "tests/README.md"
TABLES_MARKER = "<!-- `make docs` writes the rest of this page from suites/catalog.toml. -->\n"
# Each entry of these directories belongs to its own suites.
CATEGORIES = ("product", "interop", "faults", "deploy")
PROJECT_FILES = [f"tests/{name}" for name in ("README.md", "pyproject.toml", "uv.lock", "conftest.py", "__init__.py")]
PROJECT_FILES += [f"tests/{category}/__init__.py" for category in CATEGORIES]


@cache
def suites_of(file: str) -> list[Suite]:
    return [suite for suite in TIER_SUITES if suite.runs(file)]


def is_test(path: Path) -> bool:
    if os.access(path, os.X_OK) or any(path.match(pattern) for pattern in ("run", "__main__.py", "test_*.py", "*.test.*js")):
        return True
    return path.suffix == ".py" and path.exists() and '\nif __name__ == "__main__":' in path.read_text()


def area(file: str) -> tuple[str, ...]:
    """The directory or single file that at least one suite must cover."""
    parts = PurePath(file).parts
    return parts[:3] if parts[1] in CATEGORIES else parts[:2]


def catalog_problems(files: list[str]) -> Iterator[str]:
    listed_areas = {area(file) for file in files if suites_of(file)} | set(map(area, PROJECT_FILES))
    for file in files:
        is_helper = any(fnmatch(file, pattern) for pattern in HELPERS)
        if (is_test(ROOT / file) or area(file) not in listed_areas) and not is_helper and not suites_of(file):
            yield f"no suite runs {file}: add it to tests/suites/catalog.toml"
    for suite in SUITES.values():
        if not suite.script or (suite.tests and (suite.filter or '"$@"' in suite.command)):
            yield f"the suite {suite.name} needs a `command` or `tests`; with `tests`, only pytest takes filters and arguments"
        for pattern in *suite.programs, *suite.files, *(selection.partition("::")[0] for selection in suite.tests):
            if not any(ROOT.glob(pattern)):
                yield f"the suite {suite.name} names {pattern}, which does not exist"
        if suite.group and suite.group not in DEPENDENCY_GROUPS:
            yield f"the suite {suite.name} needs the group {suite.group}, which tests/pyproject.toml does not define"
        for name in (set(suite.needs) - set(PREREQUISITES)) | (set(suite.binaries) - set(BINARIES)):
            yield f"the suite {suite.name} needs {name}, which the catalog does not define"


def tier_problems(suites: Collection[Suite]) -> Iterator[str]:
    for suite in suites:
        if suite.part not in PARTS:
            yield f"the suite {suite.name} is in neither tier: set its `part` to one of {', '.join(PARTS)}"
        if suite.name in PARTS:
            yield f"the suite {suite.name} has the name of a part: rename it"
        if suite.profile not in PROFILES:
            yield f"the suite {suite.name} needs a `profile` among {', '.join(PROFILES)}"
        if suite.budget_secs <= 0:
            yield f"the suite {suite.name} has no budget: set `budget_secs`"
        if suite.schedule not in SCHEDULES or (suite.schedule == "during-build" and suite.binaries):
            yield f"the suite {suite.name} needs a `schedule` among {', '.join(SCHEDULES)}; the last one requires `binaries = []`"
    if (total := sum(suite.budget_secs for suite in suites if suite.part == FIRST_TIER)) > FIRST_TIER_BUDGET_SECS:
        yield f"the first tier's budgets total {total} s, but {FIRST_TIER_BUDGET_SECS} s are available: move tests to the full tier"


def tables() -> str:
    lines = ["", "## Suites"]
    for part, heading in PARTS.items():
        lines += ["", f"### `{part}`: {heading}", "", "| Suite | Covers | Needs |", "|---|---|---|"]
        for suite in SUITES.values():
            if suite.part == part:
                needs = [name if PREREQUISITES[name].package else f"**{name}**" for name in suite.needs]
                lines.append(f"| [{suite.name}](../{entry_point(suite)}) | {suite.covers} | {', '.join(needs)} |")
    return "\n".join(lines) + "\n"


def entry_point(suite: Suite) -> str:
    """A suite's tests, or the last script or directory that its command names."""
    if suite.tests:
        return os.path.commonpath([selection.partition("::")[0] for selection in suite.tests])
    if suite.programs:
        return suite.programs[-1].removesuffix("/__main__.py")
    paths: list[str] = re.findall(r"(?:\.ci|bench|scripts)/[\w./-]+", suite.command)
    return paths[-1] if paths else "tests/suites/catalog.toml"


def repository_files(*patterns: str) -> list[str]:
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", *patterns]
    return [file for file in subprocess.check_output(command, cwd=ROOT, text=True).split("\0") if (ROOT / file).is_file()]


def repository_test_files() -> list[str]:
    return repository_files("tests", "sdk/tests")


def compatibility_problems() -> Iterator[str]:
    locks = "tests/uv.lock", "tests/harness/npm/*/package.json", "tests/*/versions.json", "tests/*/requirements.txt"
    files = repository_files(*locks, "*/conda_fixtures.py")
    pins = "\n".join((ROOT / file).read_text() for file in files)
    for problem in compatibility.problems((ROOT / "docs/compatibility.md").read_text(), SUITES, pins):
        yield f"docs/compatibility.md: {problem}"


def main() -> None:
    sources = {PurePath(file): (ROOT / file).read_text() for file in repository_files("*.rs")}
    rust_problems = rust_sources.problems(sources, rust_sources.tested_roots())
    if problems := [*catalog_problems(repository_test_files()), *tier_problems(SUITES.values()), *rust_problems, *compatibility_problems()]:
        sys.exit("\n".join(problems))
    expected = README.read_text().partition(TABLES_MARKER)[0] + TABLES_MARKER + tables()
    if sys.argv[1:] == ["--write"]:
        README.write_text(expected)
    if README.read_text() != expected:
        sys.exit("tests/README.md differs from the catalog: run tests/suites/check.py --write")
    print(f"the catalog's {len(SUITES)} suites cover every test")


if __name__ == "__main__":
    main()
