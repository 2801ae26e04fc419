#!/usr/bin/env python3
"""Checks that every row of docs/guarantees.md names a test of the first tier, and that rust_tiers.txt has no stale rule.

A name is a Rust test's full path, or FILE::FUNCTION for a Python test. The Rust names come from the compiled tests, so a
module that nothing includes, or an ignored test, does not count.
"""

import ast
import re
import sys
from collections.abc import Iterator

from catalog import FIRST_TIER, ROOT, TIER_SUITES
from check import suites_of
from rust_catalog import RULES, build_tests


def is_python_test(name: str) -> bool:
    file, _, function = name.partition("::")
    # A suite can name a whole file, or single tests in it.
    suites = [*suites_of(file), *(suite for suite in TIER_SUITES if name in suite.tests)]
    if not (ROOT / file).is_file() or not any(suite.part == FIRST_TIER for suite in suites):
        return False
    nodes = ast.walk(ast.parse((ROOT / file).read_text()))
    return any(isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name == function for node in nodes)


def rows(page: str) -> list[list[str]]:
    """The cells of each table row, except headers."""
    lines = [line for line in page.splitlines() if line.startswith("|") and not line.startswith(("|-", "| Guarantee |"))]
    return [line.strip("| ").split(" | ") for line in lines]


def problems(page: str, rust_names: set[str]) -> Iterator[str]:
    if not rows(page):
        yield "the page lists no guarantee"
    for cells in rows(page):
        names = re.findall(r"`([^`]+)`", cells[-1])
        if len(cells) != 3 or not names:
            yield f"this guarantee lacks its conditions or its test: {cells[0]}"
            continue
        for name in names:
            if name not in rust_names and not is_python_test(name):
                yield f"the first tier has no test named {name}"


def main() -> None:
    page = (ROOT / "docs/guarantees.md").read_text()
    tests = build_tests()
    if stale := set(RULES) - {rule for test in tests for rule in test.rules}:
        sys.exit("\n".join(f"tests/suites/rust_tiers.txt: no test matches {rule.pattern}" for rule in stale))
    if found := list(problems(page, {test.name for test in tests if test.tier == FIRST_TIER})):
        sys.exit("\n".join(f"docs/guarantees.md: {problem}" for problem in found))
    print(f"each of the {len(rows(page))} guarantees has its test")


if __name__ == "__main__":
    main()
