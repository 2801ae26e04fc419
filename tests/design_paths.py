#!/usr/bin/env python3
"""Checks that the files and Rust paths in the design documents exist: tests/design_paths.py

A path in backticks may omit leading directories or modules. Paths into dependencies are not checked.
"""

import re
import subprocess
import sys
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
DOCUMENTS = {"ARCHITECTURE.md", "CONTRIBUTING.md", "DESIGN.md"}
RUST_PATH = re.compile(r"[a-z_][a-z_0-9]*(::\w+)+")
FILE_PATH = re.compile(r"\.?\w[\w./-]*")
SOURCE_SUFFIXES = (".rs", ".proto", ".py", ".js")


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


def main() -> None:
    repository = Repository()
    errors = [
        f"{file}:{number}: `{text}` does not exist"
        for file in repository.files
        if file.name in DOCUMENTS
        for number, line in enumerate((ROOT / file).read_text().splitlines(), 1)
        for text in re.findall(r"`([^`]+)`", line)
        if repository.is_stale(text)
    ]
    sys.exit("\n".join(errors) or 0)


if __name__ == "__main__":
    main()
