"""Starts the application and the browser that all tests share."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from .chat_page import shared_fixtures


@pytest.fixture(scope="package", autouse=True)
def application_and_browser() -> Iterator[None]:
    with shared_fixtures(Path(os.environ["PROGRAM"])):
        yield
