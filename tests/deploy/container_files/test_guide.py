"""Real nodes do what docs/compose.md says, with the page's own .env, files and commands."""

import contextlib
import json
import re
import shlex
import shutil
import tempfile
import unittest
from pathlib import Path

from tests.harness.manual import code_block, substitute
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.python_runtime import runtime_directory
from tests.harness.testbed import RELAXED_TIMING

from . import registry
from .commands import output
from .compose import copy_project, resolve_in
from .container import Container
from .deployment import Deployment

PAGE = "docs/compose.md"
TIMING = [f"MCP_V8_{flag.removeprefix('--').upper().replace('-', '_')}" for flag in RELAXED_TIMING]


def append(file: Path, *lines: str) -> None:
    file.write_text(file.read_text() + "".join(f"{line}\n" for line in lines))


class GuideTests(unittest.TestCase):
    def setUp(self) -> None:
        self.clone = copy_project(Path(self.enterContext(tempfile.TemporaryDirectory())))
        self.env_file, self.config = self.clone / ".env", self.clone / "config"
        # A restrictive umask shows that the page makes the files readable for the nodes.
        output("bash", "-euc", code_block(PAGE, containing="cat >.env"), cwd=self.clone, umask=0o077)
        append(self.env_file, *TIMING, f"MCP_V8_NPM_REGISTRY={registry.URL}")
        servers = json.loads((self.config / "mcp.json").read_text())
        servers["mcpServers"]["demo"]["env"]["npm_config_registry"] = registry.URL
        (self.config / "mcp.json").write_text(json.dumps(servers))

    def replace_setting(self, old: str, new: str) -> None:
        self.env_file.write_text(substitute(self.env_file.read_text(), old, new))

    def up(self, cleanup: contextlib.ExitStack) -> dict[str, Container]:
        deployment = Deployment(resolve_in(self.clone), cleanup)
        cleanup.enter_context(registry.Registry(npm_fixture("mcp-servers"), deployment.network))
        deployment.up()
        (self.key,) = re.findall(r"mcpv8_.*", (deployment.containers["key"].directory / "stdout").read_text())
        return deployment.containers

    def run_code(self, node: Container, url: str, *arguments: str) -> str:
        return node.execute("env", f"MCP_V8_TOKEN={self.key}", "mcp-v8", "exec", "--url", url, *arguments)

    def assert_examples(self, node: Container, url: str) -> None:
        commands = code_block(PAGE, containing="run()").splitlines()[1:]
        results = code_block(PAGE, containing="Echo: hello").splitlines()
        for command, result in zip(commands, results, strict=True):
            self.assertEqual(self.run_code(node, url, *shlex.split(command)[1:]), result, command)
        with self.assertRaisesRegex(AssertionError, "MCP_V8_TOKEN"):
            node.execute("mcp-v8", "exec", "--url", url, "1")

    def use_local_python(self) -> None:
        shutil.copytree(runtime_directory(), self.config / "pyodide")
        append(self.config / "mcp-v8.toml", "[python]", 'runtime = "/config/pyodide"')

    def test_the_cluster_runs_every_example_through_the_balancer_and_on_each_node(self) -> None:
        self.use_local_python()
        with contextlib.ExitStack() as cleanup:
            containers = self.up(cleanup)
            for host in "balancer", "n1", "n2", "n3":
                self.assert_examples(containers["n1"], f"{host}:8080")
            self.assertIn("mcpv8_", containers["n1"].execute("mcp-v8", "key", "create", "ana"))

    def test_a_single_node_runs_every_example_and_hides_the_directory(self) -> None:
        self.use_local_python()
        self.replace_setting("cluster-stateful", "single-stateful")
        for overlay in "auth", "commands":
            self.replace_setting(f".{overlay}.yml", f".single-{overlay}.yml")
        file = self.config / "mcp-v8.toml"
        file.write_text(f"{code_block(PAGE, containing='from-file')}\n{file.read_text()}")
        (self.config / "github-token").write_text("a-token-of-at-least-16-bytes\n")
        output("sh", "-c", "chown 1000 github-token && chmod 400 github-token", cwd=self.config)
        with contextlib.ExitStack() as cleanup:
            node = self.up(cleanup)["mcp-v8"]
            self.assert_examples(node, "localhost:8080")
            self.assertEqual(self.run_code(node, "localhost:8080", "'GITHUB_TOKEN' in process.env"), "true")
            self.assertEqual(self.run_code(node, "localhost:8080", "require('fs').existsSync('/config')"), "false")
            self.assertEqual(self.run_code(node, "localhost:8080", "--language", "bash", "test -e /config || echo hidden"), "hidden")
            with self.assertRaisesRegex(AssertionError, "Read-only file system"):
                node.execute("chmod", "600", "/config/github-token")

    def test_the_cluster_starts_with_mutual_tls_restricted_hosts_and_the_settings_of_a_node_outside_docker(self) -> None:
        self.replace_setting("MCP_V8_PYTHON=true", "MCP_V8_PYTHON=")
        self.replace_setting("=/config/mcp.json", "=config/mcp.json")
        request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        output(*request, "-subj", "/CN=authority", "-keyout", self.clone / "ca.key", "-out", "ca.pem", cwd=self.config)
        request += ["-CA", "ca.pem", "-CAkey", str(self.clone / "ca.key"), "-subj", "/CN=node", "-keyout", "node.key", "-out", "node.pem"]
        output(*request, "-addext", "subjectAltName=DNS:mcp-v8", "-addext", "basicConstraints=CA:FALSE", cwd=self.config)
        shutil.chown(self.config / "node.key", 1000)
        tls = {"CA": "/config/ca.pem", "CERT": "/config/node.pem", "KEY": "/config/node.key", "DOMAIN": "mcp-v8"}
        append(self.env_file, *(f"MCP_V8_CLUSTER_TLS_{name}={value}" for name, value in tls.items()))
        append(self.env_file, "MCP_V8_ALLOWED_HOSTS=balancer", "MCP_V8_HTTP_PORT=3000", "MCP_V8_BIND_HOST=127.0.0.1", "MCP_V8_NODE_ID=own")
        append(self.env_file, "MCP_V8_DIRECTORY_PATH=/home/me/data", "MCP_V8_TLS_CERT=/home/me/cert.pem", "MCP_V8_TLS_KEY=/home/me/key.pem")
        with contextlib.ExitStack() as cleanup:
            node = self.up(cleanup)["n1"]
            self.assertEqual(self.run_code(node, "balancer:8080", "Object.keys(tools).includes('demo')"), "true")
            # A key is accepted under every host name.
            self.assertEqual(self.run_code(node, "n2:8080", "1"), "1")
