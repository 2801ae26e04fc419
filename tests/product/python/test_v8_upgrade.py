"""An upgrade from release 0.5.0, which has an older V8, and the migration of everything on that V8."""

import contextlib
import http.client
import itertools
import json
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.releases import released, upgrade_after_full_stop
from tests.harness.testbed import Cluster, wait_until

from .client import Client
from .fixtures import program, python_config

JS = {"language": "javascript"}
# V8 15.2 lacks this function.
IS_NEW_V8 = "'zip' in Iterator"
COUNTERS = {"js-load": ("javascript", "globalThis.n = (globalThis.n ?? 0) + 1"), "py-load": ("python", "n = globals().get('n', 0) + 1\nn")}
WRITE_FILES = "const fs = require('fs'); fs.writeFileSync('run', 'text', { mode: 0o755 }); fs.symlinkSync('run', 'link')"
READ_FILES = "const fs = require('fs'); [fs.readlinkSync('link'), fs.readFileSync('link', 'utf8'), fs.statSync('run').mode & 0o777]"


class V8UpgradeTests(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "config.toml").write_text(python_config([], "timeout-secs = 120"))
        self.cluster = Cluster(released(5, directory), "--python", f"--config={directory}/config.toml")
        self.clients = [Client(node.port) for node in self.cluster.nodes]
        self.client = self.clients[0]
        self.rounds = 0

    def admin(self, *words):
        return subprocess.run([program(), "admin", "--endpoints", self.cluster.endpoints, *words], capture_output=True, text=True)

    def admin_until_ok(self, *words):
        wait_until(f"admin {words}", lambda: self.admin(*words).returncode == 0, interval_secs=0.5)

    def cli(self, *words):
        return self.cluster.nodes[0].cli(*words, "--url", self.client.url)

    def old_engine(self):
        [engine] = json.loads(self.admin("-o", "json", "status").stdout)["engines"]
        return engine

    def assert_remaining(self, **expected):
        """`expected` maps each kind to names, and those to a part of their reason."""
        for kind, dependents in self.old_engine()["usage"].items():
            reasons = {dependent["name"]: dependent["reason"] for dependent in dependents["listed"]}
            self.assertEqual(reasons.keys(), expected.get(kind, {}).keys(), reasons)
            self.assertEqual(dependents["count"], len(reasons))
            for name, reason in reasons.items():
                self.assertIn(expected[kind][name], reason)

    def increment(self, session):
        language, code = COUNTERS[session]
        clients = itertools.islice(itertools.cycle(self.clients), self.rounds, None)

        def attempt():
            with contextlib.suppress(OSError, http.client.HTTPException):
                body = {"session": session, "language": language, "code": code}
                status, reply = next(clients).send("/api/exec", body, headers={"Idempotency-Key": str(self.rounds)})
                return status not in (429, 503, 504) and reply

        reply = wait_until(f"a run in {session}", attempt, interval_secs=0.2)
        self.assertEqual(reply.get("result"), self.rounds + 1, reply)

    def count_on_every_node(self) -> None:
        for _ in self.clients:
            for session in COUNTERS:
                self.increment(session)
            self.rounds += 1

    def create_old_data(self):
        self.client.result("const id = crypto.randomUUID()", session="random", **JS)
        self.assertFalse(self.client.result(IS_NEW_V8, session="version", **JS))
        self.cli("tag", "put", "saved", "--heap", self.client.run("const x = 7", session="tagged", **JS)["heap"])
        self.schedule = self.client.task("x", cron="0 0 29 2 *", heap=self.client.call("/api/tags/saved")["heap"], **JS)
        self.cli("tag", "put", "no-heap", "1")
        self.cli("template", "create", "tools", "const double = (n) => 2 * n")
        self.client.result(WRITE_FILES, session="waiting", **JS)
        self.js_task = self.client.task(f"[await signal('go'), {IS_NEW_V8}]", session="waiting", **JS)
        self.python_task = self.client.task("await signal('go') + 1")
        for task in (self.js_task, self.python_task):
            task.waiting("signals")

    def upgrade(self) -> None:
        self.count_on_every_node()
        upgrade_after_full_stop(self.cluster, program())
        self.count_on_every_node()
        self.assertEqual(self.old_engine()["usage"]["sessions"]["count"], 6)

    def sweep(self, engine: str) -> None:
        self.admin_until_ok("engines", "move", engine, "--sweep-percent=100")
        wait_until("the sweep", lambda: "sweep reaches it" not in json.dumps(self.old_engine()), interval_secs=0.5)

    def migrate(self, engine):
        wait_until("the old Python template to go", lambda: self.old_engine()["usage"]["templates"]["count"] == 1, interval_secs=1)
        self.assertEqual(self.client.result(f"[double(2), {IS_NEW_V8}]", template="tools", **JS), [4, False])
        self.sweep(engine)
        self.cluster.kill()
        self.cluster.start()
        self.admin_until_ok("status")
        self.assert_remaining(
            sessions={
                "py-load": "Python cannot be replayed",
                "random": "uses `randomUUID`",
                "version": "different response",
                "waiting": "unfinished durable program",
            },
            tags={"saved": "session fork"},
            templates={"tools": "template rebuild"},
            tasks={self.js_task.id: "finishes in", self.python_task.id: "finishes in", self.schedule.id: "starts from a heap"},
        )
        self.assertIn("sessions: 4, tagged heaps: 1, templates: 1, unfinished tasks: 3", self.admin("status").stdout)

    def apply_remedies(self, engine):
        for task, result in ((self.js_task, [1, False]), (self.python_task, 2)):
            task.signal("go", 1)
            self.assertEqual(task.result(), result)
        self.cli("template", "rebuild", "tools")
        self.cli("session", "migrate", "py-load", "--force")
        self.cli("session", "migrate", "random", "--force")
        self.cli("session", "migrate", "version", "--force")
        self.cli("session", "fork", "tagged", "fork", "--heap", self.client.call("/api/tags/saved")["heap"])
        self.sweep(engine)
        self.cli("tag", "put", "saved", "--heap", self.client.call("/api/sessions/fork")["heap"])
        self.assert_remaining(sessions={"waiting": "with --carry-values"}, tasks={self.schedule.id: "cancel it"})
        self.cli("session", "cp", "waiting:", "new:")
        self.cli("session", "rename", "new", "waiting", "--replace")
        self.assertIn(self.schedule.id, self.admin("status").stdout)
        self.assertIn("1 task or schedule would", self.admin("engines", "retire", engine).stderr)
        self.cli("task", "cancel", self.schedule.id)
        self.assert_remaining()

    def check_old_glue(self):
        """Neither the upgrade nor a migration replaces a heap's glue, but the warning's remedy does."""
        [warning] = self.client.run("open('a', 'w').close()", session="py-load")["warnings"]
        self.assertIn("session cp OLD: NEW:", warning)
        self.client.result("1", session="py-new")
        self.cli("session", "cp", "py-load:", "py-new:")
        reply = self.client.run("%ls", session="py-new")
        self.assertEqual((reply["output"], reply.get("warnings")), ("a\n", None))

    def test_everything_continues_and_then_leaves_the_old_v8(self):
        with self.cluster:
            self.create_old_data()
            self.upgrade()
            self.check_old_glue()
            engine = self.old_engine()
            self.assertRegex(engine["v8_version"], r"^15\.2\.")
            self.migrate(engine["id"])
            self.apply_remedies(engine["id"])
            self.check_old_glue()
            self.assertEqual(self.admin("engines", "retire", engine["id"]).returncode, 0)

            for session in COUNTERS:
                self.increment(session)
            self.assertEqual(self.client.result(READ_FILES, session="waiting", **JS), ["run", "text", 0o755])
            self.assertEqual(self.client.result("x", heap=self.client.call("/api/tags/saved")["heap"], **JS), 7)
            self.assertEqual(self.client.result(f"[double(2), {IS_NEW_V8}]", template="tools", **JS), [4, True])
            for session in (*COUNTERS, "random", "version", "waiting"):
                self.assertTrue(self.client.result(IS_NEW_V8, session=session, **JS), session)
