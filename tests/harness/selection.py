"""What pytest's command line selects."""

from pathlib import Path

import pytest


def selected_paths(config: pytest.Config) -> list[Path]:
    """The files and directories that the command line names."""
    return [(config.invocation_params.dir / argument.partition("::")[0]).resolve() for argument in config.args]


def selects(config: pytest.Config, path: Path) -> bool:
    """Whether the command line selects tests in this file or directory."""
    return any(selected.is_relative_to(path) or path.is_relative_to(selected) for selected in selected_paths(config))
