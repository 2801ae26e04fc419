"""The sessions of sessions.toml move from 0.5.0 and 0.6.0 while a client uses them. Each variable is equal, or named as absent."""

import collections
import json
import re
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.harness.npm_fixtures import npm_fixture
from tests.harness.python_runtime import runtime_directory
from tests.harness.testbed import ROOT, Node, Process, wait_until
from tests.product.connections.fixtures import REGISTRY
from tests.product.python.client import Client
from tests.product.python.fixtures import program

from .releases import Operator, notices, released

SESSIONS = tomllib.loads((Path(__file__).parent / "sessions.toml").read_text())
CASES = [(case, False) for case in SESSIONS] + [(case, True) for case in SESSIONS if not SESSIONS[case].get("is_whole_only")]
HISTORY_LIMIT = "[history]\nruns-max = 1\ntrim-interval-secs = 1\n"

# These share no code with the move. They describe each variable's contents, without addresses.
DESCRIBE_JAVASCRIPT = """
(await import("node:vm")).runInNewContext(`(names, run, util) => JSON.stringify([...names].flatMap((name) => {
  let value;
  try { value = /^[\\\\w$]+$/.test(name) ? run(name) : run("this")[name] } catch (error) { return [] }
  const isData = typeof value !== "function" && !util.types.isModuleNamespaceObject(value) && !value?.readFileSync;
  const options = { depth: null, maxArrayLength: 3000, maxStringLength: null };
  return [[name, [isData, isData ? util.inspect(value, options) : typeof value]]];
}))`)(NAMES, (code) => (() => {}).constructor("return " + code)(), await import("node:util"))
"""
DESCRIBE_PYTHON = """
def _describe(value, seen=()):
    kind = type(value)
    if id(value) in seen: return 'cycle'
    inner = lambda item: _describe(item, (*seen, id(value)))
    if hasattr(value, 'to_csv') and not isinstance(value, type) and 'GroupBy' not in kind.__name__:
        return [kind.__name__, value.to_csv(), str(value.dtypes), repr(value.index)]
    if kind.__name__ in ('ndarray', 'MaskedArray'): return [str(value.dtype), value.shape, str(value.tolist())]
    if isinstance(value, dict): return [kind.__name__, [[inner(key), inner(item)] for key, item in value.items()]]
    if isinstance(value, list | tuple): return [kind.__name__, [inner(item) for item in value]]
    if isinstance(value, set): return sorted(str(inner(item)) for item in value)
    if hasattr(value, 'get_params') and not isinstance(value, type): return [kind.__name__, inner(vars(value))]
    return __import__('re').sub(r' at 0x\\w+', '', repr(value))
_is_data = lambda value: not callable(value) and not isinstance(value, type(__import__('sys')))
_hash = lambda value: __import__('hashlib').sha256(str(_describe(value)).encode()).hexdigest() + str(_describe(value))[:200]
__import__('json').dumps([
    [name, [_is_data(value), _hash(value) if _is_data(value) else callable(value)]]
    for name, value in list(globals().items())
    if name[0] != '_' and name != 'input' and type(value).__name__ != 'AbsentVariable'
])
"""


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
        variables = {}
        if "python" in languages:
            variables |= {f"python {name}": text for name, text in json.loads(self.client.result(DESCRIBE_PYTHON, heap=heap))}
        if languages != {"python"}:
            code = " ".join(step["code"] for step in map(self.step, self.case["runs"]) if step["language"] != "python")
            listed = self.client.call(f"/api/sessions/{self.name}/variables")["variables"]
            names = [variable["name"] for variable in listed if variable["name"] in code + self.case.get("task", "")]
            script = DESCRIBE_JAVASCRIPT.replace("NAMES", json.dumps(names))
            described = json.loads(self.client.result(script, heap=heap, language="javascript"))
            variables |= {f"javascript {name}": text for name, text in described}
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
    assert set(re.findall(r"(?:again: |\), )`([^`]+)`", notice)) == session.absent, notice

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
