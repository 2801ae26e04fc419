#!/usr/bin/env python3
"""Checks the design documents and the maps of the code against the tree: tests/suites/design_paths.py

* The files and Rust paths in the design documents exist. A path in backticks may omit leading directories or modules.
  Paths into dependencies are not checked.
* The names in a module map exist below that module. A map is a list in the `//!` comment of a file that declares
  modules, with entries of the form "`name`: description", or a table whose first column holds the names. A name that
  stands alone in parentheses there may refer to any module or item.
* The code map in ARCHITECTURE.md has a row for every top-level directory and crate.
* The first doc comment of a crate of use cases names each of its public modules.
"""

import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCUMENTS = {"ARCHITECTURE.md", "CONTRIBUTING.md", "DESIGN.md"}
USE_CASE_CRATES = ("stored-data", "sessions", "runs", "tasks", "python", "agents", "service")
RUST_PATH = re.compile(r"[a-z_][a-z_0-9]*(::\w+)+")
FILE_PATH = re.compile(r"\.?\w[\w./-]*")
SOURCE_SUFFIXES = (".rs", ".proto", ".py", ".js")
MODULE_DECLARATION = re.compile(r"^(?:pub\S* )?mod (\w+);", re.MULTILINE)
MAP_NAME = r"\[?`[a-z_][a-z_0-9:]*`\]?"
MAP_NAMES = rf"{MAP_NAME}(?:(?:, |,? and ){MAP_NAME})*"
# An entry starts a list item or a table row. Further entries follow a semicolon or a full stop, or start a line.
MAP_ENTRY = re.compile(rf"^//! +[*|-] {MAP_NAMES}|(?:^//! +|[;.] ){MAP_NAMES}:")


class Repository:
    def __init__(self) -> None:
        command = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
        self.files = [Path(name) for name in subprocess.check_output(command, cwd=ROOT, text=True).splitlines()]
        self.paths = {f"/{path}" for file in self.files for path in (file, *file.parents)}
        self.top_level = {file.parts[0] for file in self.files}
        self.modules = [(module_path(file), file) for file in self.files if file.suffix == ".rs"]
        packages = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
        self.dependencies = {"std", "core"} | {package["name"].replace("-", "_") for package in packages if "source" in package}

    def has_file(self, path: str) -> bool:
        return any(known.endswith(f"/{path.rstrip('/')}") for known in self.paths)

    def has_item(self, segments: list[str]) -> bool:
        """Whether the path names a module, or something that a module declares or re-exports."""
        for length in range(len(segments), 0, -1):
            for module, file in self.modules:
                if module[-length:] == segments[:length] and (length == len(segments) or self.declares(file, segments[length])):
                    return True
        return False

    def declares(self, file: Path, name: str) -> bool:
        pattern = rf"\b(fn|struct|enum|trait|type|const|static) {name}\b|\bmod {name} {{"
        # Readers look for a module by its path, so a re-export of a module does not count.
        if not any(module[-1:] == [name] for module, _ in self.modules):
            pattern += rf"|\bpub(\([^)]*\))? use [^;]*\b{name}\s*[,;}}]"
        return re.search(pattern, (ROOT / file).read_text()) is not None

    def is_stale(self, text: str) -> bool:
        if RUST_PATH.fullmatch(text):
            segments = text.removeprefix("crate::").split("::")
            return segments[0] not in self.dependencies and not self.has_item(segments)
        if FILE_PATH.fullmatch(text) and (text.endswith(SOURCE_SUFFIXES) or ("/" in text and text.split("/")[0] in self.top_level)):
            return not self.has_file(text)
        return False


def module_path(file: Path) -> list[str]:
    return [part.replace("-", "_") for part in file.with_suffix("").parts if part not in ("crates", "src", "mod", "lib", "main")]


def stale_document_paths(repository: Repository) -> Iterator[str]:
    for file in repository.files:
        if file.name not in DOCUMENTS:
            continue
        for number, line in enumerate((ROOT / file).read_text().splitlines(), 1):
            for text in re.findall(r"`([^`]+)`", line):
                if repository.is_stale(text):
                    yield f"{file}:{number}: `{text}` does not exist"


def stale_map_entries(repository: Repository) -> Iterator[str]:
    modules = {tuple(module) for module, _ in repository.modules}
    for module, file in repository.modules:
        source = (ROOT / file).read_text()
        children = MODULE_DECLARATION.findall(source)
        if set(children) <= {"tests"}:
            continue
        for number, line in enumerate(source.splitlines(), 1):
            if not line.startswith("//!"):
                continue
            for name in re.findall(r"`([^`]+)`", " ".join(MAP_ENTRY.findall(line))):
                if name not in children and (*module, *name.split("::")) not in modules and not repository.declares(file, name):
                    yield f"{file}:{number}: the module map lists `{name}`, which is not in this module"
            for name in re.findall(r"\(`([a-z_][a-z_0-9:]*)`\)", line):
                if not repository.has_item(name.split("::")) and not repository.declares(file, name):
                    yield f"{file}:{number}: `{name}` does not exist"


def code_map_omissions(repository: Repository) -> Iterator[str]:
    code_map = (ROOT / "ARCHITECTURE.md").read_text().partition("\n## Code map\n")[2].partition("\n#")[0]
    first_column = re.findall(r"^\|([^|]*)", code_map, re.MULTILINE)
    listed = set(re.findall(r"`([^`]+)`", " ".join(first_column)))
    required = set()
    for file in repository.files:
        depth = 2 if file.parts[0] in ("crates", "src") else 1
        if len(file.parts) > depth:
            required.add("/".join(file.parts[:depth]) + "/")
    for name in sorted(required - listed):
        yield f"ARCHITECTURE.md: the code map has no row for `{name}`"


def crate_map_omissions() -> Iterator[str]:
    for crate in USE_CASE_CRATES:
        source = (ROOT / "crates" / crate / "src/lib.rs").read_text()
        comment = " ".join(re.findall(r"^//!.*", source, re.MULTILINE))
        for name in re.findall(r"^pub mod (\w+);", source, re.MULTILINE):
            if f"`{name}`" not in comment:
                yield f"crates/{crate}/src/lib.rs: the crate's comment does not name `{name}`"


def main() -> None:
    repository = Repository()
    errors = [*stale_document_paths(repository), *stale_map_entries(repository), *code_map_omissions(repository)]
    errors += crate_map_omissions()
    sys.exit("\n".join(errors) or 0)


if __name__ == "__main__":
    main()
