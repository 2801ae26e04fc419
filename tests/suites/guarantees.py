#!/usr/bin/env python3
"""Checks that every row of docs/guarantees.md names a test that exists and that CI runs.

A name is a Rust test's full path, or FILE::FUNCTION for a Python test. The Rust names come from the compiled tests, so a
module that nothing includes, or an ignored test, does not count.
"""

import ast
import re
import subprocess
import sys
from collections.abc import Iterator

from catalog import ROOT
from check import suites_of


def rust_tests(*options: str) -> set[str]:
    command = ["cargo", "test", "--locked", "--quiet", "--tests", "--", "--list", *options]
    return set(re.findall(r"^(\S+): test$", subprocess.check_output(command, cwd=ROOT, text=True), re.M))


def is_python_test(name: str) -> bool:
    file, _, function = name.partition("::")
    if not (ROOT / file).is_file() or not any(suite.in_ci for suite in suites_of(file)):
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
                yield f"CI runs no test named {name}"


def main() -> None:
    page = (ROOT / "docs/guarantees.md").read_text()
    if found := list(problems(page, rust_tests() - rust_tests("--ignored"))):
        sys.exit("\n".join(f"docs/guarantees.md: {problem}" for problem in found))
    print(f"each of the {len(rows(page))} guarantees has its test")


if __name__ == "__main__":
    main()
