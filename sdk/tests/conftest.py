"""One node and one scripted model for all tests."""

import json
import os
import socket
import sys
from types import SimpleNamespace

import mcp_v8
import pytest
from proxy import Proxy
from support import PROGRAM, ROOT, output_of, process, serving

SUM = "(await tools.orders({customer: 'c1'})).reduce((sum, row) => sum + row.total, 0)"
SCRIPTS = {
    "Write a note": [{"calls": [{"name": "write", "input": {"file_path": "note.txt", "content": "hello\n"}}]}, {"text": "Written."}],
    "customer c1": [{"calls": [{"name": "run_js", "input": {"code": SUM}}]}, {"text": "Spent {result}"}],
}


def pytest_collection_modifyitems(items):
    """Applies a module's KNOWN_FAILURES, which must fail, and its UNSUPPORTED tests, which would wait until they time out."""
    for item in items:
        for table, run in ("KNOWN_FAILURES", True), ("UNSUPPORTED", False):
            if reason := getattr(item.module, table, {}).get(item.originalname):
                item.add_marker(pytest.mark.xfail(reason=reason, strict=True, run=run))


@pytest.fixture(scope="session")
def anyio_backend():
    return "asyncio"


@pytest.fixture(scope="session")
def model_env(tmp_path_factory):
    scripts = tmp_path_factory.mktemp("model") / "scripts.json"
    scripts.write_text(json.dumps(SCRIPTS))
    with process(sys.executable, ROOT / "tests/models/standin.py", "--scripts", scripts, "--until-stdin-closes") as (_, url):
        yield {"OPENAI_BASE_URL": f"{url}/v1", "OPENAI_API_KEY": "stand-in-key", "PATH": f"{PROGRAM.parent}:{os.environ['PATH']}"}


@pytest.fixture(scope="session")
def node(tmp_path_factory, model_env):
    home = tmp_path_factory.mktemp("node")
    (home / "projects/notes").mkdir(parents=True)
    (home / "projects/notes/README").write_text("Notes\n")
    data = ["--directory-path", home / "data"]
    flags = ["--http-port=0", "--auth=keys", "--allow-commands", "--verify-states=false", "--timeout-secs=120"]
    env = {**model_env, "PROJECTS_PATH": home / "projects", "RUST_LOG": "warn"}
    with process(PROGRAM, *data, *flags, env=env) as (_, url):
        key, approver_key = (output_of(PROGRAM, "key", "create", name, "--role=admin", *data).strip() for name in ("app", "approver"))
        yield SimpleNamespace(url=url, key=key, approver_key=approver_key, project=home / "projects/notes")


@pytest.fixture(scope="session")
def openapi():
    return json.loads(output_of(PROGRAM, "--print-openapi"))


@pytest.fixture
def proxy(node, openapi):
    with serving(Proxy(node.url, openapi)) as server:
        yield server
    assert (server.violations, server.cuts) == ([], [])


@pytest.fixture
def js(node, proxy):
    with mcp_v8.connect(proxy.url, key=node.key) as client:
        yield client


@pytest.fixture(scope="module")
async def async_js(node):
    async with mcp_v8.connect_async(node.url, key=node.key) as client:
        yield client


@pytest.fixture
def dead_url():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}"
