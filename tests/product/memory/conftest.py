"""Selects the binary under test for the Python suite's templates and servers, which these tests use."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.product.python import fixtures


@pytest.fixture(scope="package", autouse=True)
def shared_servers() -> Iterator[None]:
    with fixtures.using(Path(os.environ["PROGRAM"])):
        yield
