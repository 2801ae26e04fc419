"""Builds the TypeScript package, and runs `client.test.mjs` and the documented example with Node.js and Deno."""

import json
import os
import shutil
import sys

import pytest
from support import PROGRAM, ROOT, examples, output_of

PACKAGE = ROOT / "sdk/typescript"
TSC = os.environ["TSC"]
DENO_FLAGS = ["--no-check", "--allow-net=127.0.0.1", "--allow-env"]


@pytest.fixture(scope="module")
def application(tmp_path_factory):
    """A directory in which Node.js finds the compiled package, and Deno its source."""
    directory = tmp_path_factory.mktemp("application")
    installed = directory / "node_modules/mcp-v8-client"
    output_of("node", TSC, "--project", PACKAGE, "--outDir", installed / "dist")
    shutil.copy(PACKAGE / "package.json", installed)
    shutil.copy(ROOT / "sdk/tests/client.test.mjs", directory)
    (directory / "deno.json").write_text(json.dumps({"imports": {"mcp-v8-client": (PACKAGE / "src/index.ts").as_uri()}}))
    return directory


@pytest.mark.parametrize("runtime", [["node", "--test"], [sys.executable, "-m", "deno", "test", *DENO_FLAGS]], ids=["node", "deno"])
def test_library(application, runtime, node, proxy, dead_url):
    env = {"PATH": os.environ["PATH"], "DENO_DIR": application / "cache", "DENO_NO_UPDATE_CHECK": "1", "NO_COLOR": "1"}
    env |= {"NODE_URL": proxy.url, "DEAD_URL": dead_url, "KEY": node.key, "APPROVER_KEY": node.approver_key}
    assert "lost responses" in output_of(*runtime, "client.test.mjs", cwd=application, env=env)


def test_example(application, node):
    code, expected = examples("docs/libraries.md", "js")
    (application / "example.mjs").write_text(code.replace("http://127.0.0.1:8080", node.url))
    assert output_of("node", application / "example.mjs", env={**os.environ, "MCP_V8_TOKEN": node.key}) == expected


def test_version():
    assert json.loads((PACKAGE / "package.json").read_text())["version"] == output_of(PROGRAM, "--version").split()[1]
