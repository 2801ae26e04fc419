"""Installs the fixtures of the selected groups, and then runs their tests in a network namespace that has only loopback."""

import os
from pathlib import Path

import pytest

from tests.harness.isolation import Isolation, restart_command
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.python_runtime import runtime_directory
from tests.harness.selection import selects

DIRECTORY = Path(__file__).resolve().parent
ISOLATION = Isolation(DIRECTORY.name)
GROUPS = ("sdk", "apps", "servers")


def restart_isolated(command: list[str]) -> None:
    """Restarts without a network or the sockets in /run. The PID namespace ends any daemon that a client leaves."""
    mounts = ["--dev-bind", "/", "/", "--proc", "/proc", "--tmpfs", "/run"]
    namespaces = ["--unshare-net", "--unshare-pid", "--die-with-parent"]
    # With bubblewrap's own init process, CI could not measure the tests' CPU time.
    init = ["--as-pid-1", "tini", "--"]
    os.execvpe("bwrap", ["bwrap", *mounts, *namespaces, *init, *command], os.environ | ISOLATION.variables)


def pytest_cmdline_main(config: pytest.Config) -> None:
    if not ISOLATION.needs_restart(config):
        return
    for group in GROUPS:
        if selects(config, DIRECTORY / group):
            npm_fixture(f"mcp-{group}")
            if group != "sdk":
                runtime_directory()
    restart_isolated(restart_command(config))


def pytest_runtest_setup() -> None:
    ISOLATION.require()
