#!/usr/bin/env python3
"""Checks that the catalog lists every suite, and that .ci/run and tests/README.md agree with it.

With --write, updates the tables in tests/README.md first.
"""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from fnmatch import fnmatch
from pathlib import Path

from catalog import BINARIES, HELPERS, PREREQUISITES, ROOT, SUITES, Suite

README = ROOT / "tests/README.md"
TABLES_MARKER = "<!-- `make docs` writes the rest of this page from suites/catalog.toml. -->\n"


def patterns_of(suite: Suite) -> list[str]:
    return [*re.findall(r"\b(?:sdk/)?tests/[\w./-]+", suite.command), *suite.files]


def suites_of(file: str) -> list[Suite]:
    return [suite for suite in SUITES.values() if any(fnmatch(file, pattern) for pattern in patterns_of(suite))]


def is_test(path: Path) -> bool:
    return os.access(path, os.X_OK) or any(path.match(pattern) for pattern in ("run", "test_*.py", "*.test.*js"))


def catalog_problems(files: list[str]) -> Iterator[str]:
    def area(file: str) -> tuple[str, ...]:
        return Path(file).parts[:2]

    listed_areas = {area(file) for file in files if suites_of(file)} | {("tests", "README.md")}
    for file in files:
        if (is_test(ROOT / file) or area(file) not in listed_areas) and file not in HELPERS and not suites_of(file):
            yield f"no suite runs {file}: add it to tests/suites/catalog.toml"
    for suite in SUITES.values():
        for pattern in *patterns_of(suite), *suite.requirements:
            if not any(ROOT.glob(pattern)):
                yield f"the suite {suite.name} names {pattern}, which does not exist"
        for name in (set(suite.needs) - set(PREREQUISITES)) | (set(suite.binaries) - set(BINARIES)):
            yield f"the suite {suite.name} needs {name}, which the catalog does not define"


def ci_problems(script: str) -> Iterator[str]:
    calls = re.findall(r"^[^#\n]*?(?:\bsuites|--suite) ([a-z][a-z0-9 -]*)", script, re.M)
    names = {name for call in calls for name in call.split()}
    for suite in SUITES.values():
        if suite.in_ci and suite.name not in names:
            yield f".ci/run omits the suite {suite.name}: add it there, or set `in_ci = false` in the catalog"
        if not suite.in_ci and suite.name in names:
            yield f".ci/run runs the suite {suite.name}, but the catalog has `in_ci = false`"


def tables() -> str:
    lines = []
    for in_ci, heading in (True, "Suites that CI runs"), (False, "Other suites"):
        lines += ["", f"## {heading}", "", "| Suite | Covers | Needs |", "|---|---|---|"]
        for suite in SUITES.values():
            if suite.in_ci == in_ci:
                needs = [name if PREREQUISITES[name].package else f"**{name}**" for name in suite.needs]
                lines.append(f"| [{suite.name}](../{entry_point(suite)}) | {suite.covers} | {', '.join(needs)} |")
    return "\n".join(lines) + "\n"


def entry_point(suite: Suite) -> str:
    """The last script or directory that a suite's command names."""
    paths: list[str] = re.findall(r"(?:\.ci|bench|scripts|sdk|tests)/[\w./-]+", suite.command)
    return paths[-1]


def repository_test_files() -> list[str]:
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "tests", "sdk/tests"]
    return [file for file in subprocess.check_output(command, cwd=ROOT, text=True).split("\0") if (ROOT / file).is_file()]


def main() -> None:
    if problems := [*catalog_problems(repository_test_files()), *ci_problems((ROOT / ".ci/run").read_text())]:
        sys.exit("\n".join(problems))
    expected = README.read_text().partition(TABLES_MARKER)[0] + TABLES_MARKER + tables()
    if sys.argv[1:] == ["--write"]:
        README.write_text(expected)
    if README.read_text() != expected:
        sys.exit("tests/README.md differs from the catalog: run tests/suites/check.py --write")
    print(f"the catalog's {len(SUITES)} suites cover every test")


if __name__ == "__main__":
    main()
