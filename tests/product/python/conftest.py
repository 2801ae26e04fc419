"""Selects the binary under test, and stops the shared nodes at the end."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from . import fixtures


@pytest.fixture(scope="package", autouse=True)
def shared_nodes() -> Iterator[None]:
    with fixtures.using(Path(os.environ["PROGRAM"])):
        yield
