#!/usr/bin/env python3
"""Checks that the top-level modules of `service` use each other only in the order that ARCHITECTURE.md gives.

The compiler rejects cycles between crates, but not between modules. A module may use only those in lower layers, so
there can be no cycle. The exit code is 0 if the order holds.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
SOURCES = ROOT / "crates/service/src"
LAYERS = re.compile(r"### Order of the services\n.*?```text\n(.*?)```", re.DOTALL)
# Comments and literals are matched so that their contents are skipped.
TOKEN = re.compile(
    r"""//[^\n]* | /\*.*?\*/ | [bc]?r(\#*)".*?"\1 | "(?:\\.|[^"\\])*" | '(?:\\.|[^'\\])' | (?P<code>\w+|::|\S)""",
    re.DOTALL | re.VERBOSE,
)


def tokens_of(file: Path) -> list[str]:
    return [match["code"] for match in TOKEN.finditer(file.read_text()) if match["code"]]


def first_segments(tokens: list[str], start: int) -> Iterator[str]:
    """Yields `a` for the path `a::b` at `start`, and `a` and `c` for `{a::b, c}`."""
    if tokens[start] != "{":
        yield tokens[start]
        return
    depth = 0
    for index in range(start, len(tokens)):
        depth += (tokens[index] == "{") - (tokens[index] == "}")
        if depth == 0:
            return
        if depth == 1 and tokens[index] in ("{", ",") and tokens[index + 1] != "}":
            yield tokens[index + 1]


def root_names(file: Path) -> Iterator[str]:
    """Yields the names that a file takes from the crate's root, through `crate::` or enough `super::`."""
    tokens = tokens_of(file)
    file_depth = len(file.relative_to(SOURCES).parts) - (file.name == "mod.rs")
    block_is_module: list[bool] = []
    for index, token in enumerate(tokens):
        if token == "{":
            block_is_module.append(tokens[index - 2] == "mod")
        elif token == "}":
            block_is_module.pop()
        elif token in ("crate", "super"):
            prefix = [token, "::"] * (1 if token == "crate" else file_depth + sum(block_is_module))
            if tokens[index : index + len(prefix)] == prefix:
                yield from first_segments(tokens, index + len(prefix))


def reexports() -> dict[str, str]:
    """Maps each name that lib.rs re-exports to its module."""
    uses = re.findall(r"\buse (?:self::)?(\w+)::(?:\w+::)*([^;]+);", (SOURCES / "lib.rs").read_text())
    return {name: module for module, names in uses for name in re.findall(r"\w+", names)}


def violations(layer_of: dict[str, int]) -> Iterator[str]:
    files = [file for file in sorted(SOURCES.rglob("*.rs")) if file != SOURCES / "lib.rs"]
    module_of = {file: file.relative_to(SOURCES).parts[0].removesuffix(".rs") for file in files}
    modules = set(module_of.values())
    for module in sorted(modules - layer_of.keys()):
        yield f"`{module}` has no layer; add it to ARCHITECTURE.md"
    for module in sorted(layer_of.keys() - modules):
        yield f"`{module}` does not exist; remove it from ARCHITECTURE.md"
    origins = reexports()
    for file, module in module_of.items():
        for used in sorted({origins.get(name, name) for name in root_names(file)} - {module}):
            if module in layer_of and layer_of.get(used, -1) <= layer_of[module]:
                yield f"{file.relative_to(ROOT)} uses `{used}`, which is not below `{module}`; move the shared part down"


def main() -> None:
    layers = LAYERS.search((ROOT / "ARCHITECTURE.md").read_text())
    if layers is None:
        sys.exit("module order: ARCHITECTURE.md has no section `Order of the services`")
    layer_of = {module: layer for layer, line in enumerate(layers[1].splitlines()) for module in line.split()}
    if errors := [f"module order: {violation}" for violation in violations(layer_of)]:
        sys.exit("\n".join(errors))
    print(f"module order: {len(layer_of)} modules, no cycle")


if __name__ == "__main__":
    main()
