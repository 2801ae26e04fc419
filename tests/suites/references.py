#!/usr/bin/env python3
"""Checks, without running them, that scripts, workflows and pages refer only to tests that exist.

Many scripts need a container engine, an emulator, GitHub or hours, so the first tier would not notice a stale reference
in them. This check covers:

* paths that start with `tests/`, modules after `python3 -m`, suites after `--suite`, and Make targets;
* paths that a shell script derives from its own directory, and the relative imports of JavaScript programs;
* the modules and names that Python files import from the package `tests`, and their other imports of sibling modules.
"""

import ast
import re
import symtable
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from catalog import ROOT, SUITES, main_file
from check import repository_files

# The changelog describes earlier layouts, and sdk/tests/run unpacks them. The others contain made-up paths.
UNCHECKED = ("CHANGELOG.md", "sdk/tests/run", "tests/suites/references.py", "tests/suites/test_")
PROGRAM_DIRECTORIES = (".ci/", ".github/", "bench/", "packaging/", "scripts/", "sdk/tests/", "tests/")
TEST_PATH = re.compile(r"(?:(?<![\w/.^-])|(?<=\./)|(?<=:-)|(?<=[}\"]/))tests/[\w./-]*\w")
# Such as `$(dirname "$0")/common.sh` or `$here/image`.
SCRIPT_RELATIVE_PATH = re.compile(r'(?:\$\(dirname "(?:\$0|\$\{BASH_SOURCE\[0\]\}|\$\(realpath "\$0"\))"\)|\$here)/([\w./-]+)')
JAVASCRIPT_IMPORT = re.compile(r'^(?:import|const) .*(?:from |require\()"(\.\.?/[^"]+)"', re.M)
# Such as `arm64=$(realpath tests/deploy/emulated/arm64)`.
DIRECTORY_VARIABLE = re.compile(r"^(\w+)=\S*?(?: |:-)?(tests/[\w/-]+)[)}]?$", re.M)


@cache
def known_paths() -> frozenset[str]:
    """Every file and directory from `tests` on, because a crate's documents refer to the crate's own `tests`."""
    paths = {path for file in repository_files() for path in (Path(file), *Path(file).parents)}
    return frozenset("/".join(path.parts[path.parts.index("tests") :]) for path in paths if "tests" in path.parts)


@cache
def make_targets() -> frozenset[str]:
    return frozenset(re.findall(r"^([\w-]+):", (ROOT / "Makefile").read_text(), re.M))


def command_problems(text: str) -> Iterator[str]:
    for path in TEST_PATH.findall(text):
        if path not in known_paths() and not any(known.startswith(path) for known in known_paths() if f"{path}-$" in text):
            yield f"{path} does not exist"
    for module in re.findall(r"-m (tests\.[\w.]*\w)", text):
        if not module.endswith("MODULE") and not (ROOT / main_file(module)).is_file():
            yield f"the module {module} does not exist"
    for names in re.findall(r"--suite ([a-z][a-z0-9,-]*)", text):
        yield from (f"the suite {name} does not exist" for name in names.strip(",").split(",") if name not in SUITES)
    for target in re.findall(r"(?:`make|^make|\$\(MAKE\)) ([a-z][a-z0-9-]*)", text, re.M):
        if target not in make_targets():
            yield f"the Make target {target} does not exist"


def relative_path_problems(file: Path, text: str) -> Iterator[str]:
    directory = (ROOT / file).parent
    for path in SCRIPT_RELATIVE_PATH.findall(text):
        if not (directory / path).exists():
            yield f"{path} does not exist beside the script"
        elif path.endswith("..") and (directory / path).resolve() != ROOT:
            yield f"{path} does not lead from the script to the top of the repository"
    for variable, base in DIRECTORY_VARIABLE.findall(text):
        paths = re.findall(rf"\${variable}/([\w./-]+)", text)
        yield from (f"{base}/{path} does not exist" for path in paths if not (ROOT / base / path).exists())
    if 'cd "$(dirname "$0")"\n' in text:
        yield from (f"{path} does not exist" for path in re.findall(r"(?<= )\./[\w-]+", text) if not (directory / path).exists())
    if re.match(r"#!.*node", text):
        for path in JAVASCRIPT_IMPORT.findall(text):
            if not (directory / path).exists() and not (directory / f"{path}.js").exists():
                yield f"{path} does not exist"


@cache
def names_in(module: Path) -> frozenset[str] | None:
    """The names that can be imported from a module, or None if it does not exist. `module` has no suffix."""
    if module.is_dir():
        return frozenset(entry.stem for entry in module.iterdir())
    if not module.with_suffix(".py").is_file():
        return None
    symbols = symtable.symtable(module.with_suffix(".py").read_text(), module.name, "exec").get_symbols()
    return frozenset(symbol.get_name() for symbol in symbols if symbol.is_local())


def import_problems(file: Path, text: str) -> Iterator[str]:
    directory = (ROOT / file).parent
    is_in_package = (directory / "__init__.py").exists() and not text.startswith("#!")
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.ImportFrom) and (node.level or (node.module or "").partition(".")[0] == "tests"):
            base = (ROOT / file).parents[node.level - 1] if node.level else ROOT
            names = names_in(base.joinpath(*(node.module or "").split(".")))
            if missing := [alias.name for alias in node.names if names is None or alias.name not in names]:
                yield f"`{ast.unparse(node)}` cannot find {', '.join(missing)}"
        elif isinstance(node, ast.Import | ast.ImportFrom) and is_in_package:
            modules = [node.module or ""] if isinstance(node, ast.ImportFrom) else [alias.name for alias in node.names]
            if any((parent / f"{module}.py").exists() for module in modules for parent in (directory, ROOT / "tests/harness")):
                yield f"`{ast.unparse(node)}` needs the name of its package"


def problems(file: Path, text: str) -> Iterator[str]:
    yield from command_problems(text)
    if str(file).startswith(PROGRAM_DIRECTORIES):
        yield from relative_path_problems(file, text)
        if file.suffix == ".py" or re.match(r"#!.*python", text):
            yield from import_problems(file, text)


def main() -> None:
    found: list[str] = []
    for name in repository_files():
        if not name.startswith(UNCHECKED) and not name.endswith((".lock", "lock.json", ".png", ".txt")):
            found += (f"{name}: {problem}" for problem in problems(Path(name), (ROOT / name).read_text(errors="replace")))
    sys.exit("\n".join(found) or 0)


if __name__ == "__main__":
    main()
