"""A node with the servers of docs/mcp-servers.md, and two owners who run code on it."""

import json
import shutil
import urllib.request

from tests.harness.manual import code_block, substitute
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import TIMEOUT_SECS

from ..configured_nodes import PythonNode

PROGRAMS = {
    "@playwright/mcp": "playwright-mcp",
    "@modelcontextprotocol/server-filesystem": "mcp-server-filesystem",
    "@modelcontextprotocol/server-memory": "mcp-server-memory",
}


def installed(program):
    return npm_fixture("mcp-servers") / "node_modules/.bin" / program


def manual_tables():
    """The manual's example with the pinned servers and Debian's Chromium, whose sandbox does not work as root."""
    tables = code_block("docs/mcp-servers.md", section="Private directories", containing="[mcp_servers.browser]")
    tables = substitute(tables, '"npx"', '"node"')
    for package, program in PROGRAMS.items():
        tables = substitute(tables, f'"-y", "{package}"', f'"{installed(program)}"')
    return substitute(tables, '"--headless"', f'"--headless", "--no-sandbox", "--executable-path={shutil.which("chromium")}"')


class ReferenceNode(PythonNode):
    """Also has the server `rooted`, a filesystem server that gets its directories as roots."""

    def __init__(self, shared_directory):
        rooted = f"""
[mcp_servers.rooted]
command = "{installed("mcp-server-filesystem")}"
roots = ["${{privateDirectory}}", "{shared_directory}"]
"""
        super().__init__("--auth=keys", "--timeout-secs=120", tables=manual_tables() + rooted)


class Owner:
    def __init__(self, node, name):
        self.url = f"{node.url}/mcp?replies=structured"
        self.headers = {"Authorization": f"Bearer {node.create_key(name)}", "Content-Type": "application/json"}

    def call(self, tool, **arguments):
        message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}
        request = urllib.request.Request(self.url, json.dumps(message).encode(), self.headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_SECS) as response:
            return json.load(response)["result"]

    def evaluate(self, code, **arguments):
        """Runs JavaScript that must succeed, and returns its result."""
        result = self.call("run_js", code=code, **arguments)
        assert not result["isError"], result["content"]
        return result["structuredContent"].get("result")
