"""One node and one scripted model for all tests."""

import json
import os
from types import SimpleNamespace

import mcp_v8
import pytest
from bank import Bank
from proxy import Proxy
from support import PROGRAM, output_of, serving
from typescript import Application

from tests.harness.testbed import Node, ScriptedModel, recent_logs, reserve_port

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


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    report = yield
    if report.failed:
        report.sections.append(("Server logs", recent_logs()))
    return report


@pytest.fixture(scope="session")
def anyio_backend():
    return "asyncio"


@pytest.fixture(scope="session")
def model_env(tmp_path_factory):
    scripts = tmp_path_factory.mktemp("model") / "scripts.json"
    scripts.write_text(json.dumps(SCRIPTS))
    with ScriptedModel("--scripts", scripts) as model:
        yield {"OPENAI_BASE_URL": f"{model.url}/v1", "OPENAI_API_KEY": "stand-in-key", "PATH": f"{PROGRAM.parent}:{os.environ['PATH']}"}


@pytest.fixture(scope="session")
def node(tmp_path_factory, model_env):
    home = tmp_path_factory.mktemp("node")
    (home / "projects/notes").mkdir(parents=True)
    (home / "projects/notes/README").write_text("Notes\n")
    environment = {**model_env, "PROJECTS_PATH": str(home / "projects"), "RUST_LOG": "warn"}
    with Node(PROGRAM, "--auth=keys", "--allow-commands", "--timeout-secs=120", environment=environment) as server:
        key, approver_key = (server.create_key(name, "--role=admin") for name in ("app", "approver"))
        yield SimpleNamespace(url=server.url, key=key, approver_key=approver_key, project=home / "projects/notes")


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


@pytest.fixture(scope="session")
def approver(node):
    with mcp_v8.connect(node.url, key=node.approver_key) as client:
        yield client


@pytest.fixture
def bank(approver):
    yield Bank()
    # Later tests list the node's approvals.
    for task_id in {approval.task_id for approval in approver.approvals()}:
        approver.task(task_id).cancel()


@pytest.fixture
def dead_url():
    return f"http://127.0.0.1:{reserve_port()}"


@pytest.fixture(scope="session")
def typescript(tmp_path_factory):
    return Application(tmp_path_factory.mktemp("application"))
