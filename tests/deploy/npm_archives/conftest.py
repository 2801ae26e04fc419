"""Packs PROGRAM, unless NPM_ARCHIVES names a directory with a release's archives, and runs the tests with only loopback."""

import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from tests.harness.isolation import Isolation, restart_command

# This import downloads the fixtures, so it must precede the isolation.
from .project import pack

ISOLATION = Isolation(Path(__file__).parent.name)


def pytest_cmdline_main(config: pytest.Config) -> int | None:
    if not ISOLATION.needs_restart(config):
        return None
    with tempfile.TemporaryDirectory() as scratch:
        if "NPM_ARCHIVES" not in os.environ:
            pack(Path(scratch), os.environ["PROGRAM"])
        variables = {"NPM_ARCHIVES": os.path.realpath(os.environ.get("NPM_ARCHIVES", scratch)), **ISOLATION.variables}
        # The tools get only loopback, and no process outlives the suite.
        bubblewrap = ["bwrap", "--dev-bind", "/", "/", "--proc", "/proc", "--unshare-net", "--unshare-pid", "--die-with-parent"]
        return subprocess.call([*bubblewrap, *restart_command(config)], env=os.environ | variables)


def pytest_runtest_setup() -> None:
    ISOLATION.require()
