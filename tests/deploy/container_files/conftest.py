"""Runs the tests in PID and mount namespaces, so that the kernel removes their processes and files however pytest ends.

Needs root. TARGET_DIRECTORY (default: target) must contain a finished `cargo build`. The first run installs Compose there.
"""

import fcntl
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.harness.isolation import Isolation, restart_command
from tests.harness.testbed import ROOT

ISOLATION = Isolation(Path(__file__).parent.name)
COMPOSE_VERSION = "5.5.1"
# This directory always exists, and a mount on it hides neither the repository nor the program.
SCRATCH = "/dev/shm"


def install_compose(target: Path) -> Path:
    prefix = target / "suites" / f"compose-{COMPOSE_VERSION}"
    prefix.parent.mkdir(parents=True, exist_ok=True)
    with (prefix.parent / "compose.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (prefix / "installed").exists():
            shutil.rmtree(prefix, ignore_errors=True)
            options = ["--yes", "--quiet", "--prefix", str(prefix), "--channel", "conda-forge"]
            subprocess.run(["micromamba", "create", *options, f"docker-compose={COMPOSE_VERSION}"], check=True)
            (prefix / "installed").touch()
    return prefix / "bin/docker-compose"


def run_isolated(command: list[str]) -> int:
    if os.getuid():
        raise pytest.UsageError("this suite creates namespaces and switches users, so it must run as root")
    target = Path(os.environ.get("TARGET_DIRECTORY", ROOT / "target")).resolve()
    variables = {"TARGET_DIRECTORY": str(target), "COMPOSE": str(install_compose(target)), "TMPDIR": SCRATCH, **ISOLATION.variables}
    # unshare blocks SIGTERM, so this process stays to receive it.
    namespaces = ["setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--kill-child", "--mount-proc"]
    return subprocess.call([*namespaces, *command], env=os.environ | variables, umask=0o022)


def pytest_cmdline_main(config: pytest.Config) -> int | None:
    if ISOLATION.needs_restart(config):
        return run_isolated(restart_command(config))
    if ISOLATION.is_active:
        assert os.getpid() == 1, "the variable that marks the isolation is internal"
        subprocess.run(["mount", "--no-mtab", "--types", "tmpfs", "scratch", SCRATCH], check=True)
    return None


def pytest_runtest_setup() -> None:
    ISOLATION.require()
