"""Python in sessions, tasks, schedules and templates, with its limits and owners."""

import json
import re

from .client import Client, Task
from .fixtures import IS_SOAK, PythonNode, PythonTest, unique

MILLION_ROWS = """
import numpy as np, pandas as pd
frame = pd.DataFrame(np.random.default_rng(1).random((1_000_000, 10)), columns=list("abcdefghij"))
total = float(frame.sum().sum())
"""
IS_INTACT = "frame.shape == (1_000_000, 10) and float(frame.sum().sum()) == total"


def has_slow_start(reply):
    assert reply["status"] == "completed", reply
    return any("had to load Python" in warning for warning in reply.get("warnings", []))


class SessionTests(PythonTest):
    def test_restored_sessions_share_the_memory_of_their_template(self):
        def restore(number):
            self.assertEqual(node.client.result("number", session=f"s{number}"), number)
            return int(re.search(rb"^mcp_v8_session_warm_bytes (\d+)", node.client.call("/metrics"), re.M)[1])

        with PythonNode("--verify-states=true", environment={"RUST_LOG": "mcp_v8_sessions=debug"}) as node:
            for number in range(3):
                node.client.result("number = input", input=number, session=f"s{number}")
            # The second delta makes an image due, which the restore then reads.
            for size in 3 * 10**6, 4 * 10**6:
                node.client.result("import os, zlib; data = os.urandom(input); checksum = zlib.crc32(data)", input=size, session="s0")
            node.wait_until("an image", lambda: "stored an image" in node.log())
            node.restart()
            first, _, total = map(restore, range(3))
            self.assertTrue(node.client.result("checksum == zlib.crc32(data)", session="s0"))
            self.assertLess(first, total)
            self.assertLess(total, 1.5 * first)

    def test_fork_reset_and_retry(self):
        first = self.alice.run("numbers = (n * n for n in range(1, 9))", session=self.session)
        for _ in range(2):
            self.assertEqual(self.alice.result("next(numbers)", session=self.session, idempotency_key="first"), 1)
        fork = unique()
        self.alice.call("/api/sessions", {"name": fork, "from": self.session})
        self.assertEqual(self.alice.result("next(numbers)", session=self.session), 4)
        self.assertEqual(self.alice.result("next(numbers)", session=fork), 4)
        self.alice.call(f"/api/sessions/{self.session}/reset", {"heap": first["heap"]})
        self.assertEqual(self.alice.result("next(numbers)", session=self.session), 1)
        self.assertEqual(self.bob.error("numbers", session=self.session)["name"], "NameError")
        _, problem = self.bob.send("/api/exec", {"language": "python", "code": "numbers", "heap": first["heap"]})
        self.assertEqual(problem["code"], "heap_not_found")

    def test_an_upload_can_create_the_session_from_the_template(self):
        self.alice.call(f"/api/sessions/{self.session}/files/a.csv?template=python", b"n\n1\n2\n", method="PUT")
        reply = self.alice.run("import pandas as pd\npd.read_csv('a.csv').n.sum()", session=self.session)
        self.assertFalse(has_slow_start(reply))
        self.assertEqual(reply["result"], 3)

    def test_python_loads_into_a_session_that_began_with_an_upload(self):
        self.alice.upload(self.session, "a.csv", b"n\n1\n2\n")
        hurried = self.alice.run("while True: pass", session=self.session, timeout_ms=2000)
        self.assertEqual(hurried["status"], "timed_out")
        self.assertIn("had to load Python", hurried["warnings"][0])
        code = "import pandas as pd\npd.read_csv('a.csv').n.sum()" if IS_SOAK else "sum(map(int, list(open('a.csv'))[1:]))"
        reply = self.alice.run(code, session=self.session)
        self.assertTrue(has_slow_start(reply))
        self.assertEqual(reply["result"], 3)
        self.assertFalse(has_slow_start(self.alice.run("1", session=self.session)))
        self.assertEqual(self.alice.result("new Uint8Array(5e7).length", language="javascript", session=self.session), 5e7)

    def test_a_fatal_error_is_neither_committed_nor_retried(self):
        fatal = "n = 2\nimport ctypes\nctypes.CDLL(None).abort()"
        before = self.alice.run("n = 1", session=self.session)
        reply = self.alice.run(fatal, session=self.session)
        self.assertEqual((reply["status"], reply["error"]["code"], reply["heap"]), ("crashed", "python_crashed", before["heap"]))
        task = self.alice.task(fatal, session=self.session, retries=3).end()
        self.assertEqual((task["status"], task["attempts"], task["report"]["error"]["code"]), ("failed", 1, "python_crashed"))
        self.assertEqual(self.alice.result("n", session=self.session), 1)

    def test_hints_match_the_language(self):
        self.assertNotIn("hint", self.alice.error("def f(:\n    pass"))
        self.assertIn("`language`", self.alice.error("def f():\n    pass", language="javascript")["hint"])


class LimitTests(PythonTest):
    def test_a_session_holds_a_million_rows_and_serves_other_languages(self):
        self.alice.result(MILLION_ROWS, session=self.session)
        self.alice.upload(self.session, "note.txt", b"abc")
        self.assertEqual(
            self.alice.result("require('fs').readFileSync('note.txt', 'utf8')", language="javascript", session=self.session), "abc"
        )
        self.assertEqual(self.alice.run("cat note.txt", language="bash", session=self.session)["output"].strip(), "abc")
        self.assertEqual(self.alice.download(self.session, "note.txt"), b"abc")
        variables = self.alice.call(f"/api/sessions/{self.session}/variables")["variables"]
        self.assertIn("frame", [variable["name"] for variable in variables])
        self.assertEqual(self.alice.result("len(frame.sort_values('a').describe())", session=self.session), 8)
        self.assertIs(self.alice.result(IS_INTACT, session=self.session), True)

    def test_a_task_waits_with_a_million_rows(self):
        task = self.alice.task(f"{MILLION_ROWS}\nsignal('go')\n{IS_INTACT}")
        task.waiting("parked")
        task.signal("go", 1)
        self.assertIs(task.result(), True)

    def test_the_memory_limit_exempts_the_template(self):
        self.assertEqual(self.alice.result("len(bytearray(60_000_000))", memory_mb=128), 60_000_000)

    def test_a_timeout_names_the_line(self):
        message = self.alice.error("n = 1\nwhile True: pass", timeout_ms=2000)["message"]
        self.assertEqual(message, "the run timed out after 2000 ms while running line 2")

    def test_javascript_keeps_its_delta_limit(self):
        code = "globalThis.data = new Float64Array(12e6).map(Math.random); 0"
        self.assertEqual(self.alice.error(code, language="javascript", template="python", session=self.session)["code"], "delta_limit")


class TaskTests(PythonTest):
    def test_a_schedule_runs_python_and_refuses_a_syntax_error(self):
        status, problem = self.alice.send("/api/tasks", {"language": "python", "code": "x = 1\ndef f(:", "cron": "0 0 1 1 *"})
        self.assertEqual(status, 400, problem)
        self.assertIn("line 2", problem["detail"])
        schedule = self.alice.task("import asyncio\nawait asyncio.sleep(0)\n7 // 2", cron="0 0 1 1 *")
        self.assertEqual(Task(self.alice, self.alice.call(f"{schedule.path}/trigger", method="POST")["task_id"]).result(), 3)
        self.alice.call(f"{schedule.path}/cancel", method="POST")

    def test_a_task_that_resumes_a_step_is_python_too(self):
        task = self.alice.task("signal('go') // 2")
        task.waiting("parked")
        copy = Task(self.alice, self.alice.call(f"{task.path}/steps/1/resume", method="POST")["task_id"])
        task.signal("go", 7)
        copy.signal("go", 9)
        self.assertEqual((task.result(), copy.result(), copy.end()["language"]), (3, 4, "python"))


class OwnerTests(PythonTest):
    def test_templates_quotas_audit_and_erasure(self):
        flags = ("--auth=keys", "--quota-stored-mb=8", "--delta-bytes-max=4000000", "--audit-log=audit.log", "--audit-code=true")
        with PythonNode(*flags) as node:
            ada = Client(node.port, node.create_key("ada"))
            bob = Client(node.port, node.create_key("bob"))
            ada.call("/api/templates/default", {"code": "const n = 1"}, method="PUT")
            # The interpreter alone is several times as large as the quota.
            self.assertFalse(has_slow_start(ada.run("n = 7 // 2", session="s")))
            self.assertEqual(ada.error("import os\ndata = os.urandom(5_000_000)", session="s")["code"], "delta_limit")

            ada.call("/api/templates/python", {"language": "python", "code": "prices = {'tea': 3}"}, method="PUT")
            for _ in range(2):
                self.assertEqual(ada.result("prices.pop('tea')", template="python"), 3)
            self.assertEqual(bob.error("prices", template="python")["name"], "NameError")

            def is_audited():
                records = [json.loads(line) for line in (node.directory / "audit.log").read_text().split("\n")[:-1]]
                return any(record.get("owner") == "ada" and "n = 7 // 2" in json.dumps(record) for record in records)

            node.wait_until("the audit record", is_audited)
            bob.result("n = 5", session="s")
            node.cli("admin", "--directory-path", node.data, "erase", "owner", "ada", "--yes")
            node.restart()
            self.assertEqual(bob.result("n", session="s"), 5)
            self.assertFalse(has_slow_start(bob.run("1", session="new")))
