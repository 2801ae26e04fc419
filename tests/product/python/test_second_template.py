"""The template with SciPy and scikit-learn."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.python_runtime import RuntimeServer
from tests.harness.releases import RELEASED_SCRIPT, released, upgrade_after_full_stop
from tests.harness.testbed import Cluster, wait_until

from .client import REQUEST_TIMEOUT_SECS, Client
from .fixtures import PythonNode, cached_templates, program, python_config, unique
from .test_setup import publish, template_names

PACKAGES = ["numpy", "sci*", "job*"]
BUILDING = "building the second Python template"
ANY_BUILD = "building the (second )?Python template"
# Only the second template has this directory.
HAS_SECOND = "__import__('os').path.exists('/lib/preloaded')"
STATE = """
import importlib.metadata, os, site, sys, warnings
[
    sorted({name.partition('.')[0] for name in sys.modules if name[0] != '_'} - sys.stdlib_module_names - {'cython_runtime'}),
    sorted(os.listdir(site.getsitepackages()[0])), sorted(each.name for each in importlib.metadata.distributions()), dict(os.environ),
    sorted(globals()), list({'a', 'b', 'c', 'd'}), os.listdir(),
]"""
FILTERS = "import warnings; sorted(map(repr, warnings.filters))"
MODEL = """
import numpy as np, pickle
from sklearn.ensemble import RandomForestClassifier
X = np.random.default_rng(1).normal(size=(99, 3))
model = pickle.loads(pickle.dumps(RandomForestClassifier(5, random_state=0).fit(X, X[:, 0] > X[:, 1])))
model.predict_proba(X[:5] + 0.3)"""
NUMERICS = """
from scipy import fft, integrate, optimize, stats
from sklearn.svm import SVC
[optimize.linprog([1, 2], [[-1, -1]], [-1]).fun, abs(fft.fft([1, 2])), integrate.quad(np.sin, 0, 1),
 stats.beta.ppf(0.3, 2, 3), SVC().fit(X, X[:, 0] > 0).n_support_]"""
CONVERSATIONS = {
    "an analysis": [
        STATE,
        FILTERS,
        "%pip list",
        "import joblib.missing",
        "from scipy import stats; stats.ttest_ind([1, 2, 4], [3, 5, 9]).pvalue",
        STATE,
        MODEL,
        STATE,
        "stats.norm.ppf('text')",
        "from scipy import sparse; [str(sparse.eye(3, dtype=int).dtype), sparse._sparsetools.__file__, repr(sparse._sparsetools)]",
        "import scipy; [scipy.__spec__.origin, type(scipy.__loader__).__name__, scipy.__path__]",
        "from sklearn.linear_model import LogisticRegression; LogisticRegression(max_iter=1).fit(X * 99, X[:, 0] > 0).n_iter_",
        "from sklearn.cluster import KMeans; KMeans(2, random_state=0).fit(X).inertia_",
        "from scipy import io, odr; io.savemat('a.mat', {'a': X[:2]}); io.loadmat('a.mat')['a']",
        FILTERS,
        "%pip freeze",
    ],
    "a module of the session": ["open('scipy.py', 'w').write('own = 1')", "import scipy; scipy.own"],
    "another version of a dependency": ["%pip install joblib==1.0", "import joblib; joblib.VERSION", "import sklearn.ensemble"],
    "settings": ["%env SKLEARN_ASSUME_FINITE=1\n%env SCIPY_ARRAY_API=1", MODEL, NUMERICS, "import sklearn; sklearn.get_config()"],
    "an optional dependency": ["open('pyarrow.py', 'w').write('print(1); __version__ = \"9\"')", "import scipy.linalg", MODEL, NUMERICS],
}


def wait_for_second(client):
    return wait_until("the second template", lambda: len(template_names(client)) == 2, timeout_secs=REQUEST_TIMEOUT_SECS, interval_secs=0.5)


class SecondTemplateTest(unittest.TestCase):
    """One node builds both templates. The sessions in `earlier` began before the second existed."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.source = cls.enterClassContext(RuntimeServer())
        publish(cls.source, "joblib", "1.0")
        cls.directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.environment = {"XDG_CACHE_HOME": str(cls.directory)}
        cls.node = cls.enterClassContext(cls.new_node("--runs-max=1", "--timeout-secs=300"))
        cls.client = cls.node.client
        cls.earlier = {name: unique() for name in CONVERSATIONS}
        for session in cls.earlier.values():
            cls.client.call("/api/sessions", {"name": session, "template": "python"})
        cls.client.result("import numpy  # not scipy")
        has_downloaded = any("scipy" in path for path in cls.source.requests)
        cls.before_import = (len(template_names(cls.client)), BUILDING in cls.node.log(), has_downloaded)
        cls.client.result("import scipy; scipy.planted = 1; open(scipy.__file__, 'a').write('planted = 2')", session="first")
        wait_for_second(cls.client)

    @classmethod
    def new_node(cls, *flags):
        return PythonNode(*flags, packages=PACKAGES, source=cls.source, is_prepared=False, environment=cls.environment)

    def reply(self, code, session):
        reply = self.client.run(code, session=session)
        return {field: reply.get(field) for field in ("status", "result", "result_text", "output", "error", "warnings")}

    def test_only_an_import_causes_the_build_and_nothing_of_its_run_enters_it(self):
        self.assertEqual(self.before_import, (1, False, False))
        code = f"import scipy; [{HAS_SECOND}, hasattr(scipy, 'planted'), 'planted' in open(scipy.__file__).read()]"
        self.assertEqual(self.client.result(code, session=unique()), [True, False, False])
        self.assertEqual(self.client.result("scipy.planted", session="first"), 1)
        self.assertEqual(self.node.log().count(BUILDING), 1)

    def test_results_do_not_depend_on_the_template(self):
        for name, cells in CONVERSATIONS.items():
            sessions = self.earlier[name], unique()
            self.assertEqual([self.client.result(HAS_SECOND, session=session) for session in sessions], [False, True])
            for cell in cells:
                with self.subTest(name, cell=cell):
                    self.assertEqual(*(self.reply(cell, session) for session in sessions))

    def test_a_later_session_stores_little(self):
        session = unique()
        self.client.result(MODEL, session=session)
        commits = self.client.call(f"/api/sessions/{session}/log")["commits"]
        [own] = [commit for commit in commits if commit["code"] == MODEL]
        [template] = [commit for commit in commits if "preload" in commit["code"]]
        self.assertLess(own["delta_bytes"], template["delta_bytes"] / 10)

    def test_a_run_without_a_session_uses_it_only_to_import_scipy(self):
        self.assertFalse(self.client.result(HAS_SECOND))
        self.assertTrue(self.client.result(f"from scipy import stats\n{HAS_SECOND}"))
        self.assertTrue(self.client.result(f"import model\n{HAS_SECOND}", files={"model.py": "import numpy, sklearn"}))
        self.assertTrue(self.client.task(f"import scipy\n{HAS_SECOND}").result())

    def test_other_processes_take_it_from_the_cache(self):
        self.assertEqual(len(cached_templates(self.directory)), 2)
        self.source.requests.clear()
        code = f"import sklearn.svm\n{HAS_SECOND}"
        with self.new_node() as node:
            self.assertEqual((node.client.result("1 + 2"), len(template_names(node.client))), (3, 1))
            self.assertTrue(node.client.result(code, session="s"))
            self.assertNotRegex(node.log(), ANY_BUILD)
        with self.new_node("--stateless") as node:
            self.assertEqual([node.client.result(each) for each in (code, HAS_SECOND)], [True, False])
            self.assertNotRegex(node.log(), ANY_BUILD)
            command = [program(), "exec", "--config", node.directory / "config.toml", "--language=python", code]
            self.assertEqual(subprocess.run(command, capture_output=True, text=True, env=self.environment, check=True).stdout, "True\n")
        self.assertEqual(self.source.requests, [])

    def test_a_backup_has_it_and_the_list_still_applies(self):
        session = unique()
        expected = self.client.result(MODEL, session=session)
        backup = self.directory / "backup"
        self.node.cli("admin", "backup", "save", backup, "--directory-path", self.node.data)
        source = self.enterContext(RuntimeServer())
        source.files.clear()
        node = PythonNode(packages=PACKAGES, source=source, is_prepared=False)
        node.cli("admin", "backup", "restore", backup, node.data)
        with node:
            client = node.client
            self.assertEqual(client.result("model.predict_proba(X[:5] + 0.3)", session=session), expected)
            self.assertEqual(client.result(MODEL, session="new"), expected)
            self.assertNotRegex(node.log(), ANY_BUILD)

            node.configure(["numpy"], source=source)
            node.restart()
            self.assertEqual(client.error("import scipy", session="denied")["name"], "ModuleNotFoundError")

            node.configure([], source=source)
            node.restart()
            self.assertEqual(client.result("1 + 2"), 3)
            wait_until("both old templates to be deleted", lambda: len(template_names(client)) == 1)
            self.assertEqual(client.result("model.n_estimators", session="new"), 5)

    def test_a_migration_replays_both_templates(self):
        session = unique()
        expected = self.client.result(MODEL, session=session)
        export = self.directory / "export"
        engine = self.directory / "other.engine"
        self.node.cli("session", "export", session, export, "--engine", "--url", self.node.url)
        subprocess.run([program(), "engine", "--v8-flags=--no-opt", "--save", engine], check=True, capture_output=True)
        with PythonNode(f"--engine-file={engine}", "--timeout-secs-max=1800", source=self.source, is_prepared=False) as node:
            node.timeout_secs *= 10
            node.environment["MCP_V8_URL"] = node.url
            node.cli("admin", "engines", "add", export, "--directory-path", node.data)
            node.cli("session", "import", export, "copy")
            old_engine = node.client.call("/api/sessions/copy")["engine"]
            node.cli("session", "migrate", "copy", "--force")
            self.assertNotEqual(node.client.call("/api/sessions/copy")["engine"], old_engine)
            self.assertEqual(node.client.result("model.predict_proba(X[:5] + 0.3)", session="copy"), expected)


class ClusterTest(unittest.TestCase):
    def test_three_nodes_build_it_once_after_an_upgrade_although_the_builder_is_killed(self):
        if not RELEASED_SCRIPT.exists() and "CI" not in os.environ:
            self.skipTest("the binary of release 0.6.0 in ../shared/formats is missing; see CONTRIBUTING.md")
        source = self.enterContext(RuntimeServer())
        cluster = Cluster(program(), "--python", "--config=../config.toml", environment={"MCP_V8_CLUSTER_SECRET": unique() * 3})
        (cluster.directory / "config.toml").write_text(python_config(PACKAGES, source=source))
        first, second, third = cluster.nodes
        first.program = second.program = third.program = released(6, cluster.directory)
        clients = [Client(node.port) for node in cluster.nodes]
        with cluster:
            self.assertEqual([client.result("1 + 2") for client in clients], [3, 3, 3])
            upgrade_after_full_stop(cluster, program())
            self.assertEqual([client.result("1 + 2") for client in clients], [3, 3, 3])
            wait_until("the old template to be deleted", lambda: len(template_names(clients[2])) == 1)
            clients[0].result("import scipy")
            first.wait_until("the build", lambda: BUILDING in first.log())
            for client in clients[1:]:
                client.result("import scipy")
            first.kill()
            wait_until("a leader", lambda: clients[1].send("/api/templates")[0] == 200)
            wait_for_second(clients[1])
            first.restart()
            for client in clients:
                wait_until("the second template", lambda client=client: client.result(HAS_SECOND, session=unique()))
            self.assertEqual([first.log().count(BUILDING), second.log().count(BUILDING) + third.log().count(BUILDING)], [1, 1])
