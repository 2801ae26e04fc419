"""Runs the TypeScript library's `*.test.mjs` files with Node.js and Deno, and its examples."""

import json
import os
import re
import shutil
import sys

import pytest
from support import PROGRAM, ROOT, examples, output_of
from typescript import DENO, PACKAGE

DENO_FLAGS = ["--no-check", "--allow-net=127.0.0.1", "--allow-env"]
NODE_TEST = ["node", "--test"]


def run_tests(typescript, runtime, file, node, **env):
    shutil.copy(ROOT / "sdk/tests" / file, typescript.directory)
    seed = {"SEED": os.environ["SEED"]} if "SEED" in os.environ else {}
    return typescript.output_of(*runtime, file, env={"KEY": node.key, "APPROVER_KEY": node.approver_key, **seed, **env})


@pytest.mark.parametrize("runtime", [NODE_TEST, [sys.executable, "-m", "deno", "test", *DENO_FLAGS]], ids=["node", "deno"])
def test_library(typescript, runtime, node, proxy, dead_url):
    assert "lost responses" in run_tests(typescript, runtime, "client.test.mjs", node, NODE_URL=proxy.url, DEAD_URL=dead_url)


def test_code_tool(typescript, node):
    """Bypasses the proxy, because some of these tests send unknown fields on purpose."""
    assert "a negative reset" in run_tests(typescript, NODE_TEST, "code_tool.test.mjs", node, NODE_URL=node.url)


@pytest.mark.parametrize("page", ["docs/libraries.md", "docs/typescript.md"])
def test_example(typescript, node, page):
    code, expected = examples(page, "js")
    (typescript.directory / "example.mjs").write_text(code.replace("http://127.0.0.1:8080", node.url))
    assert typescript.output_of("node", "example.mjs", env={"MCP_V8_TOKEN": node.key}) == expected


def test_approval_example(typescript):
    shutil.copy(PACKAGE / "examples/approval.ts", typescript.directory)
    assert typescript.output_of(*DENO, "approval.ts") == 'Approving client.refund {"order":17}\nResult:\nrefunded 17\n'


def test_loading_needs_no_node_modules():
    sources = "".join(file.read_text() for file in (PACKAGE / "src").glob("*.ts"))
    assert [path for path in re.findall(r'from "(.*)";', sources) if not re.fullmatch(r"\./[\w-]+\.ts", path)] == []
    lazy = {f"./dist/{path}.js": False for path in re.findall(r'import\("\./(.*)\.ts"\)', sources)}
    assert json.loads((PACKAGE / "package.json").read_text())["browser"] == lazy


def test_version():
    assert json.loads((PACKAGE / "package.json").read_text())["version"] == output_of(PROGRAM, "--version").split()[1]
