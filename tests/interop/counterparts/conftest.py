"""Runs the tests in a network namespace that has only loopback.

There, the manual's host names resolve to loopback and every port is free, so its examples need almost no substitutions.
"""

import importlib
import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from tests.harness.isolation import Isolation, restart_command
from tests.harness.selection import selects

from .counterpart_case import HOSTS

DIRECTORY = Path(__file__).resolve().parent
ISOLATION = Isolation(DIRECTORY.name)


def run_isolated(command: list[str]) -> int:
    """The PID namespace ends any daemon that a server leaves."""
    environment = {name: os.environ[name] for name in ("PATH", "PROGRAM", "TARGET_DIRECTORY", "TESTS_SLOWDOWN") if name in os.environ}
    with tempfile.NamedTemporaryFile("w") as hosts:
        print("127.0.0.1 localhost", *HOSTS, file=hosts, flush=True)
        os.chmod(hosts.name, 0o644)
        mounts = ["--dev-bind", "/", "/", "--ro-bind", hosts.name, "/etc/hosts"]
        for directory in "/run", "/dev/shm", "/var/log":
            mounts += ["--perms", "1777", "--tmpfs", directory]
        namespaces = ["--unshare-net", "--unshare-uts", "--hostname", "localhost", "--die-with-parent"]
        # Bubblewrap's own /proc has masked paths, under which a node cannot confine shell commands.
        init = ["unshare", "--pid", "--kill-child", "--mount-proc", "tini", "--"]
        return subprocess.call(["bwrap", *mounts, *namespaces, *init, *command], env=environment | ISOLATION.variables)


def pytest_cmdline_main(config: pytest.Config) -> int | None:
    if not ISOLATION.needs_restart(config):
        return None
    for file in DIRECTORY.glob("test_*.py"):
        if selects(config, file):
            # A module installs its fixtures on import, which needs the network.
            importlib.import_module(f".{file.stem}", __package__)
    return run_isolated(restart_command(config))


def pytest_runtest_setup() -> None:
    ISOLATION.require()
