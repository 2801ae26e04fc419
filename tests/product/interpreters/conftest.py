"""One node with API keys and shell commands, which the tests share."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.harness.testbed import Node

from .client import Client


def client_of(node: Node, key: str) -> Client:
    return Client(node.port, (("Authorization", f"Bearer {key}"),))


@pytest.fixture(scope="package")
def node() -> Iterator[Node]:
    with Node(os.environ["PROGRAM"], "--auth=keys", "--allow-commands", f"--output-bytes-max={4 << 20}") as started:
        yield started


@pytest.fixture(scope="package")
def key(node: Node) -> str:
    return node.create_key("application")


@pytest.fixture(scope="package")
def api(node: Node, key: str) -> Client:
    return client_of(node, key)


@pytest.fixture(scope="package")
def admin(node: Node) -> Client:
    return client_of(node, node.create_key("operator", "--role=admin"))


@pytest.fixture
def start_node(tmp_path: Path) -> Iterator[Callable[[str], Client]]:
    """Starts a node without authentication, with the text of a configuration file."""
    with ExitStack() as nodes:

        def start(config: str) -> Client:
            (tmp_path / "config.toml").write_text(config)
            return Client(nodes.enter_context(Node(os.environ["PROGRAM"], f"--config={tmp_path}/config.toml")).port)

        yield start
