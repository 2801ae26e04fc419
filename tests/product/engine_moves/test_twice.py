"""Sixty everyday sessions of 0.7.0 move twice, with no run in between. Each value is equal, or the notice names it."""

import collections
import json
import re

import pytest

from tests.harness.npm_fixtures import DEFINITIONS, npm_fixture
from tests.harness.python_runtime import runtime_directory
from tests.harness.releases import released
from tests.harness.testbed import ROOT, Node, Process
from tests.product.connections.fixtures import REGISTRY
from tests.product.python.client import Client

from .everyday import CASES, EverydaySession
from .releases import move_twice, notices

PYTHON_PACKAGES = ["numpy", "pandas", "matplotlib", "scikit-learn", "openpyxl", "beautifulsoup4", "lxml", "sympy", "requests"]


@pytest.fixture(scope="module")
def moved(request, tmp_path_factory):
    """The selected sessions by name, each with its values before the moves."""
    names = [item.callspec.params["name"] for item in request.session.items if item.module is request.module]
    packages = json.loads((DEFINITIONS / "moves/package.json").read_text())["dependencies"]
    has_python = any(CASES[name]["language"] == "python" for name in names)
    flags = ["--config=config.toml", "--allow-packages=*", "--timeout-secs=300", "--timeout-secs-max=900", *["--python"] * has_python]
    with Process("node", "-e", REGISTRY, ROOT / "tests/packages/registry.js", npm_fixture("moves") / "node_modules", *packages) as registry:
        node = Node(released(7, tmp_path_factory.mktemp("release")), *flags)
        table = f'[python]\nruntime = "{runtime_directory()}"\npackages = {json.dumps(PYTHON_PACKAGES)}\n' * has_python
        (node.directory / "config.toml").write_text(f'npm-registry = "{registry.first_line()}"\n{table}')
        node.timeout_secs *= 10
        with node:
            client = Client(node.port)
            sessions = [EverydaySession(client, name) for name in names]
            for session in sessions:
                session.create()
            before = {session.name: (session, session.observe()) for session in sessions}
            move_twice(node, client, names)
            counts = collections.Counter()
            yield before, counts
            print(f"{len(names)} sessions moved twice: {dict(counts)}")


@pytest.mark.parametrize("name", CASES)
def test_each_value_is_equal_or_named(moved, name):
    sessions, counts = moved
    session, before = sessions[name]
    after = session.observe()
    notice = "".join(notices(session.client.run("1", session=name, language=session.language)))
    outcomes = session.judge(before, after, notice)
    counts.update(outcomes.values())
    assert not {key: (before[key], after.get(key)) for key, outcome in outcomes.items() if outcome == "different"}, notice
    # An exact replay loses nothing, and leaves no notice.
    expected = session.case.get("absent", []) if notice else []
    assert set(re.findall(r"(?:define them again: |\), )`([^`]+)`", notice)) == set(expected), notice
