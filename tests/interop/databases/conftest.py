"""Selects the binary under test, and stops the shared servers and nodes at the end."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.product.python.fixtures import using

from . import servers


@pytest.fixture(scope="package", autouse=True)
def shared_processes() -> Iterator[None]:
    with using(Path(os.environ["PROGRAM"])), servers.resources:
        yield
