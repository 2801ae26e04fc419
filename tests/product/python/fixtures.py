"""The nodes and servers that the tests share. Each starts when a test first uses it."""

import contextlib
import hashlib
import json
import os
import re
import shutil
import sys
import tempfile
import time
import unittest
import uuid
from functools import cache
from pathlib import Path

from tests.harness.index_fixture import index_fixture
from tests.harness.python_runtime import CACHE, RuntimeServer, cached_directory
from tests.harness.testbed import ROOT, Cluster, Node

from .client import Client
from .web_server import WebServer

PACKAGES = ("@default", "openpyxl", "requests", "httpx")
SECRET = "correct-horse-battery-staple"
IS_SOAK = "SOAK" in os.environ
SEED = int(os.environ.get("SEED", "1"))
UNUSED_CACHE_SECS = 2 * 3600

_resources = contextlib.ExitStack()
_program = None


@contextlib.contextmanager
def using(binary):
    """Selects the binary under test, and stops the shared fixtures at the end."""
    global _program

    def keep_binary(directory):
        # A rebuild during the tests must not change the engine of a node that restarts.
        try:
            os.link(binary.resolve(), directory / "mcp-v8")
        except OSError:
            shutil.copy(binary, directory / "mcp-v8")

    status = binary.stat()
    _program = cached_directory(f"builds/{status.st_size}-{status.st_mtime_ns}", keep_binary) / "mcp-v8"
    _program.parent.touch()
    for build in CACHE.glob("builds/*/"):
        if time.time() - build.stat().st_mtime > UNUSED_CACHE_SECS:
            shutil.rmtree(build, ignore_errors=True)
    with _resources:
        yield


def program():
    return _program


def unique(prefix="s"):
    return f"{prefix}-{uuid.uuid4().hex[:12]}"


@cache
def runtime_server():
    server = _resources.enter_context(RuntimeServer())
    server.add_to_index(index_fixture())
    return server


@cache
def web_server():
    return _resources.enter_context(WebServer())


def python_config(packages, config="", source=None):
    """A configuration file that enables Python. `config` holds further top-level keys and tables. `packages` may be None."""
    source = source or runtime_server()
    listed = "" if packages is None else f"packages = {json.dumps(list(packages))}\n"
    return f'npm-registry = "{source.registry_url}"\n{config}\n{source.python_table()}{listed}'


def services_config(directory):
    """Gives code the web server, a secret for it, and the MCP server `shop`, which logs its calls in `directory`."""
    address = web_server().address
    return f"""
timeout-secs = 120
task-park-ms = 500
allow-net = ["{address}"]
[net.approved]
hosts = ["{address}"]
paths = ["/approved"]
approve = true
[secrets.API_TOKEN]
value = "{SECRET}"
hosts = ["{address}"]
[tools]
approve = ["shop.pay"]
[mcp_servers.shop]
command = "{sys.executable}"
args = ["{ROOT}/tests/harness/mcp_servers/server.py", "{directory}"]
"""


def read_tool_calls(directory):
    log = directory / "log"
    return log.read_text().splitlines() if log.exists() else []


def prepared_data(packages):
    """A data directory that holds the template of these packages. It is built once for each binary."""

    def build(directory):
        # The time limit of runs must not apply to the build.
        flags = "--timeout-secs=1", "--timeout-secs-max=1"
        with PythonNode(*flags, packages=packages, is_prepared=False, directory=directory, name="the node that builds a template") as node:
            node.timeout_secs *= 5
            node.wait_until("the template", lambda: re.search("Python is ready|cannot set up Python", node.log()), interval_secs=0.5)
            assert "Python is ready" in node.log()
            assert node.stop() == 0
        shutil.rmtree(directory / ".cache")

    key = hashlib.sha256(json.dumps(packages).encode()).hexdigest()[:16]
    return cached_directory(f"builds/{_program.parent.name}/{key}", build) / "data"


@cache
def filled_cache():
    """A value for XDG_CACHE_HOME that holds the template without packages, from a node with secrets and a session. Copy it."""
    directory = Path(_resources.enter_context(tempfile.TemporaryDirectory()))
    environment = {"XDG_CACHE_HOME": str(directory)}
    with PythonNode(packages=["acme-*"], config=services_config(directory), is_prepared=False, environment=environment) as node:
        node.client.result("earlier = open('earlier', 'w').write('x')", session="s")
    return directory


def cached_templates(directory):
    return sorted(directory.glob("mcp-v8/python-templates/*.template"))


class PythonNode(Node):
    """A node with Python and without authentication. If `is_prepared`, it starts with its template already built."""

    def __init__(self, *flags, packages=(), config="", source=None, is_prepared=True, **options):
        super().__init__(_program, "--python", "--config=config.toml", *flags, **options)
        self.client = Client(self.port)
        self.configure(packages, config, source)
        if is_prepared:
            shutil.copytree(prepared_data(packages), self.data, ignore=shutil.ignore_patterns("*.sock"))

    def configure(self, packages, config="", source=None):
        """Applies to the next start."""
        (self.directory / "config.toml").write_text(python_config(packages, config, source))


class SharedNode(PythonNode):
    """Has PACKAGES, `services_config`, shell commands, API keys, and the mounts `/mnt/data` and `/mnt/readonly`."""

    def __init__(self):
        super().__init__("--auth=keys", "--allow-commands=true", packages=PACKAGES, name="the shared node")
        self.configure(PACKAGES, services_config(self.directory))
        self.mount = self.directory / "mount"
        self.readonly_mount = self.directory / "readonly"
        self.mount.mkdir()
        self.readonly_mount.mkdir()
        self.flags.append(f"--mount=data={self.mount}:rw,readonly={self.readonly_mount}")

    def create_clients(self):
        self.client = self.alice = Client(self.port, self.create_key("alice"))
        self.bob = Client(self.port, self.create_key("bob"))
        self.admin = Client(self.port, self.create_key("root", "--role", "admin"))
        self.environment |= {"MCP_V8_URL": self.url, "MCP_V8_TOKEN": self.alice.key}

    def tool_calls(self):
        return read_tool_calls(self.directory)


class PythonCluster(Cluster):
    """Three nodes with `services_config` and without authentication. They download from `source`, and build their own template."""

    def __init__(self, *flags, packages=(), **options):
        environment = {"MCP_V8_CLUSTER_SECRET": uuid.uuid4().hex}
        super().__init__(_program, "--python", "--config=../config.toml", *flags, environment=environment, **options)
        self.source = self.enter_context(RuntimeServer())
        (self.directory / "config.toml").write_text(python_config(packages, services_config(self.directory), self.source))
        self.clients = [Client(node.port) for node in self.nodes]

    def tool_calls(self):
        return read_tool_calls(self.directory)


@cache
def shared_node():
    node = _resources.enter_context(SharedNode())
    node.create_clients()
    return node


@cache
def plain_node():
    """A node with only `--python`, apart from the sources."""
    return _resources.enter_context(PythonNode(packages=None, name="the plain node"))


@cache
def _cluster():
    return _resources.enter_context(PythonCluster())


def shared_cluster():
    """A cluster without packages. A test may kill its nodes, because this function restarts them."""
    cluster = _cluster()
    # Idle debug nodes would slow down the tests of other modules.
    unittest.addModuleCleanup(cluster.kill)
    cluster.start()
    return cluster


class PythonTest(unittest.TestCase):
    """Gives each test the shared node's clients, and an unused session name."""

    maxDiff = None
    node = property(lambda _: shared_node())
    alice = property(lambda _: shared_node().alice)
    bob = property(lambda _: shared_node().bob)
    admin = property(lambda _: shared_node().admin)
    web = property(lambda _: web_server())

    def setUp(self):
        self.session = unique()
