"""Lists the files that the image's build reads, as paths relative to the repository."""

import json
import os
import platform
import re
import tomllib
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from tests.harness.testbed import ROOT

from .commands import output
from .dockerfile import Instruction

# A build under Clippy and a release build in a clone record these, but the image's build does not need them.
OPTIONAL_INPUTS = {"clippy.toml", ".git"}
# Cargo and rustup read these if they exist, and do not record that.
IMPLICIT_INPUTS = ("Cargo.lock", ".cargo", "rust-toolchain", "rust-toolchain.toml")


@cache
def repository_files() -> frozenset[str]:
    names = output("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=ROOT).split("\0")
    return frozenset(name for name in names if (ROOT / name).is_file())


def expand(paths: Iterable[str | Path]) -> set[str]:
    """Replaces each directory with its files, and drops the paths that do not exist."""
    files = set()
    for path in map(os.path.normpath, paths):
        if (ROOT / path).is_dir():
            files.update(name for name in repository_files() if path == "." or name.startswith(f"{path}/"))
        elif (ROOT / path).exists():
            files.add(path)
    return files


def recorded_inputs(dep_info: Path, main_source: str) -> set[str]:
    """Reads a binary's dep-info file, in which Cargo merges what rustc read with the build scripts' `rerun-if-changed` paths."""
    assert dep_info.exists(), f"{dep_info} is missing: run `cargo build`, or set TARGET_DIRECTORY"
    words = re.findall(r"(?:\\ |\S)+", dep_info.read_text().partition(": ")[2])
    paths = [Path(os.path.normpath(word.replace("\\ ", " "))) for word in words]
    # The build may have run in another checkout, or have reached this one through a symbolic link.
    roots = [str(path).removesuffix(main_source) for path in paths if path.match(main_source)]
    assert roots, f"{dep_info} does not list {main_source}"
    root = min(roots, key=len)
    relative = [path.relative_to(root) for path in paths if path.is_relative_to(root)]
    return expand(path for path in relative if OPTIONAL_INPUTS.isdisjoint(path.parts) and not is_generated(path))


def is_generated(path: Path) -> bool:
    """Whether the path is in a build script's OUT_DIR."""
    return re.search(r"/build/[^/]+-[0-9a-f]{16}/out/", str(path)) is not None


def compiler_inputs(program: Path, target: Path) -> set[str]:
    node = program.with_suffix(".d") if program.is_relative_to(target) else target / "debug/mcp-v8.d"
    worker = target / f"worker/{platform.machine()}-unknown-linux-gnu/worker/worker.d"
    return recorded_inputs(node, "src/main.rs") | recorded_inputs(worker, "worker/src/main.rs")


def manifest_inputs() -> set[str]:
    """Cargo loads every member of the workspace, including those that it does not compile."""
    metadata = json.loads(output("cargo", "metadata", "--no-deps", "--offline", "--format-version=1", cwd=ROOT))
    paths = []
    for package in metadata["packages"]:
        paths.append(package["manifest_path"])
        manifest = tomllib.loads(Path(package["manifest_path"]).read_text())
        for target in package["targets"]:
            kind = target["kind"][0]
            # Cargo misses a test, benchmark or example only if the manifest declares it.
            if kind not in ("test", "bench", "example") or any(entry["name"] == target["name"] for entry in manifest.get(kind, [])):
                paths.append(target["src_path"])
    return expand([*IMPLICIT_INPUTS, *(Path(path).relative_to(ROOT) for path in paths)])


def script_inputs(instructions: list[Instruction]) -> set[str]:
    """The files that RUN instructions name."""
    words = (word for keyword, value in instructions if keyword == "RUN" for word in re.findall(r"[\w./-]+", value))
    return set(map(os.path.normpath, words)) & repository_files()
