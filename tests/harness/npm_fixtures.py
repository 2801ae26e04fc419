"""Installs locked sets of npm packages from tests/harness/npm."""

import json
import shutil
import subprocess
from pathlib import Path

from .fixture_cache import CACHE_ROOT, FixtureError, cache_key, create_once

DEFINITIONS = Path(__file__).resolve().parent / "npm"
# The binaries of esbuild and workerd are optional dependencies, so no install script has to run.
NPM_FLAGS = ("--ignore-scripts", "--include=optional", "--no-audit", "--no-fund", "--no-update-notifier")


def check_lock_file(lock_file: Path) -> None:
    """Requires every package to have a hash and no URL, so that any registry can serve it."""
    for location, package in json.loads(lock_file.read_text())["packages"].items():
        if location and ("resolved" in package or not package.get("integrity", "").startswith("sha512-")):
            raise FixtureError(f"{lock_file}: {location} needs a SHA-512 `integrity` and no `resolved`; see tests/harness/README.md")


def npm_fixture(name: str) -> Path:
    """Returns a directory whose `node_modules` has the packages. Suites share it, so they must not modify it."""
    manifest, lock_file = DEFINITIONS / name / "package.json", DEFINITIONS / name / "package-lock.json"
    if not lock_file.exists():
        names = ", ".join(sorted(path.name for path in DEFINITIONS.iterdir()))
        raise FixtureError(f"there is no npm fixture `{name}`; choose one of {names}")

    def install(directory: Path) -> None:
        check_lock_file(lock_file)
        if not shutil.which("npm"):
            raise FixtureError(f"the fixture `{name}` needs npm; install the Debian package npm")
        for file in manifest, lock_file:
            shutil.copy(file, directory)
        if subprocess.run(["npm", "ci", "--loglevel=error", *NPM_FLAGS], cwd=directory, stdout=subprocess.DEVNULL, check=False).returncode:
            raise FixtureError(f"`npm ci` failed for the fixture `{name}`; see its output, and check `npm config get registry`")

    return create_once(CACHE_ROOT / "npm" / f"{name}-{cache_key(manifest, lock_file)}", install)
