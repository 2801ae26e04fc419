"""Caches downloaded and generated fixtures in the target directory."""

import fcntl
import hashlib
import os
import shutil
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CACHE_ROOT = ROOT / os.environ.get("TARGET_DIRECTORY", os.environ.get("CARGO_TARGET_DIR", "target")) / "suites"


class FixtureError(Exception):
    """A fixture cannot be installed. The message is one line with the cause and a remedy."""


def cache_key(*files: Path) -> str:
    """A short hash of the files that pin a fixture."""
    return hashlib.sha256(b"".join(file.read_bytes() for file in files)).hexdigest()[:12]


def create_once(directory: Path, create: Callable[[Path], object]) -> Path:
    """Returns `directory` after `create` has filled it, once for all concurrent and later test runs."""
    directory.parent.mkdir(parents=True, exist_ok=True)
    with Path(f"{directory}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / ".complete").exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            create(directory)
            (directory / ".complete").touch()
    return directory
