"""Stops the shared servers at the end."""

from collections.abc import Iterator

import pytest

from . import fixtures


@pytest.fixture(scope="package", autouse=True)
def shared_servers() -> Iterator[None]:
    with fixtures.resources:
        yield
