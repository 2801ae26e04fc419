"""Lets a directory's conftest.py restart pytest in namespaces.

Its hook `pytest_cmdline_main` installs the fixtures that need the network, and then runs `restart_command` under a tool such
as bubblewrap. Its hook `pytest_runtest_setup` calls `require`, because pytest calls the first hook only if the command
line names that directory.
"""

import os
import sys
from dataclasses import dataclass

import pytest

VARIABLE = "TESTS_ISOLATED_FOR"


@dataclass(frozen=True)
class Isolation:
    # Directories differ in their isolation, so that of one does not count for another.
    directory: str

    @property
    def variables(self) -> dict[str, str]:
        """What the restarted process must have in its environment."""
        return {VARIABLE: self.directory}

    @property
    def is_active(self) -> bool:
        return os.environ.get(VARIABLE) == self.directory

    def needs_restart(self, config: pytest.Config) -> bool:
        return VARIABLE not in os.environ and not config.option.collectonly and not config.option.help

    def require(self) -> None:
        if not self.is_active:
            pytest.fail(f"the tests in {self.directory} isolate themselves: run them on their own, with scripts/test --suite NAME")


def restart_command(config: pytest.Config) -> list[str]:
    """The command that started this process."""
    return [sys.executable, "-m", "pytest", *config.invocation_params.args]
