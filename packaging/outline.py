#!/usr/bin/env python3
"""Copies the workspace without its code, so that the image can build the dependencies in a layer of their own.

    packaging/outline.py DIRECTORY

The copy has the manifests, the build settings and an empty program for each target. Editing a source leaves it unchanged.
"""

import json
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
SETTINGS = ("Cargo.lock", ".cargo/config.toml", "worker/rustflags", "packaging/build")
LIBRARY_KINDS = {"lib", "proc-macro"}


def write_outline(directory: Path) -> None:
    def place(source: str | Path) -> Path:
        path = directory / Path(source).relative_to(ROOT)
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=ROOT)
    for package in json.loads(metadata)["packages"]:
        shutil.copy(package["manifest_path"], place(package["manifest_path"]))
        for target in package["targets"]:
            program = "" if LIBRARY_KINDS.intersection(target["kind"]) else "fn main() {}\n"
            place(target["src_path"]).write_text(f"//! An outline.\n{program}")
    for name in SETTINGS:
        shutil.copy(ROOT / name, place(ROOT / name))


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    if Path(sys.argv[1]).exists():
        sys.exit(f"error: {sys.argv[1]} exists, and its sources would be overwritten; name a new directory")
    write_outline(Path(sys.argv[1]))
