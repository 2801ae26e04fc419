"""The sessions of sessions.toml move from 0.5.0 and 0.6.0 while a client uses them. Each variable is equal, or named as absent."""

import collections
import re
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.harness.npm_fixtures import npm_fixture
from tests.harness.python_runtime import runtime_directory
from tests.harness.releases import released
from tests.harness.testbed import ROOT, Node, Process, wait_until
from tests.product.connections.fixtures import REGISTRY
from tests.product.python.client import Client
from tests.product.python.fixtures import program

from .descriptions import describe_javascript, describe_python
from .releases import Operator, notices

SESSIONS = tomllib.loads((Path(__file__).parent / "sessions.toml").read_text())
CASES = [(case, False) for case in SESSIONS] + [(case, True) for case in SESSIONS if not SESSIONS[case].get("is_whole_only")]
HISTORY_LIMIT = "[history]\nruns-max = 1\ntrim-interval-secs = 1\n"


class Session:
    def __init__(self, client, case, is_trimmed):
        self.client = client
        self.name = f"{case}-trimmed" if is_trimmed else case
        self.case = SESSIONS[case]
        self.is_trimmed = is_trimmed
        self.language = self.case.get("language", "javascript")
        self.absent = {*self.case.get("absent", []), *(self.case.get("absent_if_trimmed", []) if is_trimmed else [])}

    def step(self, step):
        """A step is code in the session's language, or a table from a language to code."""
        [(language, code)] = step.items() if isinstance(step, dict) else [(self.language, step)]
        return {"language": language, "code": code}

    def create(self):
        if code := self.case.get("task"):
            task = self.client.task(code, session=self.name, language=self.language)
            task.waiting("signals")
            task.signal("approve", {"by": "finance"})
            task.result()
        for step in [*self.case["runs"], "None" if self.language == "python" else "void 0"]:
            reply = self.client.run(**self.step(step), session=self.name)
            assert reply["status"] == "completed" or self.case.get("has_failures"), (self.name, step, reply)

    def observe(self):
        """Returns the variables and the results of the probes. It leaves the session alone."""
        heap = self.client.call(f"/api/sessions/{self.name}")["heap"]
        languages = {self.step(step)["language"] for step in self.case["runs"]}
        variables = describe_python(self.client, heap) if "python" in languages else {}
        if languages != {"python"}:
            code = " ".join(step["code"] for step in map(self.step, self.case["runs"]) if step["language"] != "python")
            variables |= describe_javascript(self.client, self.name, heap, code + self.case.get("task", ""))
        return variables, [self.client.result(**self.step(probe), heap=heap) for probe in self.case["probes"]]

    def use(self):
        """Returns the notice in the first reply after the upgrade."""
        reply = self.client.run("1", session=self.name, language=self.language)
        assert reply["status"] == "completed", reply
        return "".join(notices(reply))


class Upgrade:
    def __init__(self, node, registry):
        self.node = node
        self.registry = registry
        self.client = Client(node.port)
        self.sessions = [Session(self.client, case, is_trimmed) for case, is_trimmed in CASES]
        self.operator = Operator(f"--directory-path={node.data}")
        self.counts = collections.Counter()

    def configure(self, extra=""):
        packages = '["numpy", "pandas", "matplotlib", "scikit-learn"]'
        table = f'[python]\nruntime = "{runtime_directory()}"\npackages = {packages}\n'
        (self.node.directory / "config.toml").write_text(f'npm-registry = "{self.registry}"\n{extra}{table}')

    def create_sessions(self, is_trimmed):
        for session in self.sessions:
            if session.is_trimmed == is_trimmed:
                session.create()

    def is_trimmed(self, session):
        return not session.is_trimmed or len(self.client.call(f"/api/sessions/{session.name}/log")["commits"]) == 1

    def move(self):
        self.before = {session.name: session.observe() for session in self.sessions}
        self.node.stop()
        self.node.program = program()
        self.node.restart()
        self.client.result("1")
        self.operator.move("--carry-values", "--sweep-percent=50")
        with ThreadPoolExecutor(2) as pool:
            used = dict(zip(self.sessions[::2], pool.map(Session.use, self.sessions[::2]), strict=True))
        self.node.wait_until("the sweep", lambda: "next run" not in str(self.operator.remaining()), interval_secs=1)
        self.remaining = self.operator.remaining()
        self.notices = {session.name: used[session] if session in used else session.use() for session in self.sessions}


@pytest.fixture(scope="module", params=[5, 6], ids=["0.5.0", "0.6.0"])
def upgrade(request, tmp_path_factory):
    binary = released(request.param, tmp_path_factory.mktemp("release"))
    modules = npm_fixture("network") / "node_modules"
    flags = "--python", "--config=config.toml", "--allow-packages=*", "--timeout-secs=300", "--timeout-secs-max=900"
    with Process("node", "-e", REGISTRY, ROOT / "tests/packages/registry.js", modules, "lru-cache", "ws") as registry:
        upgrade = Upgrade(Node(binary, *flags), registry.first_line())
        upgrade.configure(HISTORY_LIMIT)
        upgrade.node.timeout_secs *= 10
        with upgrade.node:
            upgrade.create_sessions(is_trimmed=True)
            wait_until("the trims", lambda: all(map(upgrade.is_trimmed, upgrade.sessions)), interval_secs=1)
            upgrade.node.stop()
            upgrade.configure()
            upgrade.node.restart()
            upgrade.create_sessions(is_trimmed=False)
            upgrade.move()
            yield upgrade
            counts = upgrade.counts
            print(f"{len(upgrade.sessions)} sessions of format {request.param}: {dict(counts)}")


@pytest.mark.parametrize(("case", "is_trimmed"), CASES)
def test_each_variable_is_equal_or_named(upgrade, case, is_trimmed):
    session = Session(upgrade.client, case, is_trimmed)
    assert session.name not in upgrade.remaining, upgrade.remaining[session.name]
    notice = upgrade.notices[session.name]
    assert bool(notice) == (is_trimmed or not session.case.get("is_exact"))
    assert not session.use(), "only the first reply has the notice"
    assert set(re.findall(r"(?:define them again: |\), )`([^`]+)`", notice)) == session.absent, notice
    undone = re.findall(r"until you (?:repeat|set) them[a-z ]*: (`.*?`)\.(?: |$)", notice)
    # 0.5.0 keeps a module whose file is deleted, so the notice also names the parts of that absent variable.
    places = {place for place in re.findall("`([^`]+)`", "".join(undone)) if place.partition(".")[0] not in session.absent}
    assert places == set(session.case.get("undone", [])), notice

    variables, results = upgrade.before[session.name]
    moved_variables, moved_results = session.observe()
    for key, description in variables.items():
        language, name = key.split(" ", 1)
        outcome = "absent" if name in session.absent else "equal" if moved_variables.get(key) == description else "different"
        kind = "code" if not description[0] else "handle" if name in session.case.get("handles", []) else "data"
        upgrade.counts[f"{kind} {outcome}"] += 1
        if name in session.absent:
            error = upgrade.client.error(f"{name}()", session=session.name, language=language)
            assert f"{name} was not carried" in error["message"]
    assert moved_variables == {key: text for key, text in variables.items() if key.split(" ", 1)[1] not in session.absent}
    assert moved_results == results
    for code, expected in session.case.get("after", {}).items():
        assert upgrade.client.result(code, session=session.name, language=session.language) == expected
