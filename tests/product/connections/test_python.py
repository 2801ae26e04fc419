"""Connections of Python. Its sockets block, so a task's step can be due in the middle of synchronous code."""

import subprocess
from pathlib import Path

from tests.harness.testbed import ROOT, Node
from tests.product.python import fixtures as python_fixtures

from .fixtures import IN_DOUBT, ConnectionTest, Gate, base_config, program, unique, valkey, warnings_of

PRELUDE = """
import os, socket, urllib.parse, urllib.request
def connect():
    url = urllib.parse.urlsplit(os.environ["REDIS_URL"])
    return socket.create_connection((url.hostname, url.port)).makefile("rwb")
def send(*words):
    redis.write(" ".join(words).encode() + b"\\r\\n")
    redis.flush()
    return redis.readline().decode().strip()
redis = connect()
"""
INCREMENT = 'send("INCR", input["name"])\nurllib.request.urlopen(input["gate"]).read()\n"done"'
POSTGRES_PRELUDE = """
import os, socket, struct, urllib.parse
def send(kind, body):
    db.sendall(kind + struct.pack("!I", len(body) + 4) + body)
    answer = b""
    while not answer.endswith(b"Z\\0\\0\\0\\5I"):
        answer += db.recv(4096)
url = urllib.parse.urlsplit(os.environ["DATABASE_URL"])
db = socket.create_connection((url.hostname, url.port))
send(b"", struct.pack("!I", 3 << 16) + f"user\\0{url.username}\\0database\\0{url.path[1:]}\\0\\0".encode())
"""


class Tasks(ConnectionTest):
    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(python_fixtures.using(Path(program())))
        cls.node = cls.enterClassContext(python_fixtures.PythonNode(config=base_config()))

    def test_a_task_parks_and_keeps_its_transaction(self):
        task = self.client.task(f'{PRELUDE}send("MULTI")\nsend("INCR", input)\nawait signal("go")\nsend("EXEC")', input=self.name)
        task.waiting("parked")
        self.assertEqual(valkey().query("exists", self.name), "0")
        task.signal("go", True)
        self.assertEqual((task.result(), valkey().query("get", self.name), warnings_of(task.end())), ("*1", "1", ""))

    def test_a_crash_repeats_no_write_in_silence(self):
        gate = Gate()
        new, kept, keyed = inputs = [{"name": unique(), "gate": gate.url} for _ in range(3)]
        self.result(PRELUDE)
        tasks = [self.client.task(PRELUDE + INCREMENT, input=new), self.client.task(INCREMENT, input=kept, session=self.name)]
        request = {"language": "python", "code": PRELUDE + INCREMENT, "input": keyed, "idempotency_key": self.name}
        self.client.call("/api/exec", request, headers={"Prefer": "respond-async"})
        for _ in inputs:
            gate.wait_reached()
        self.node.kill()
        gate.open()
        self.node.restart()

        self.assertEqual(self.client.send("/api/exec", request)[1].get("code"), "run_interrupted")
        self.assertEqual([task.waiting("signals")[0]["name"] for task in tasks], ["outcome"] * 2)
        self.assertEqual([valkey().query("get", fields["name"]) for fields in inputs], ["1"] * 3)
        tasks[0].signal("outcome", "again")
        self.assertEqual((tasks[0].result(), valkey().query("get", new["name"])), ("done", "2"))
        self.assertIn(IN_DOUBT, warnings_of(tasks[0].end()))


class OlderRelease(ConnectionTest):
    def test_its_session_warns_of_untyped_parameters_when_it_uses_postgres(self):
        self.enterContext(python_fixtures.using(Path(program())))
        node = python_fixtures.PythonNode(config=base_config(), is_prepared=False)
        released = node.directory / "released"
        subprocess.run([ROOT.parent / "shared/formats/released.py", "7", "mcp-v8", released], check=True)
        with Node(released, "--python", "--config=config.toml", directory=node.directory, port=node.port) as old_node:
            node.client.result("1", session="old")
            self.assertEqual(old_node.stop(), 0)

        def warnings(code, session):
            reply = node.client.run(code, session=session)
            self.assertEqual(reply["status"], "completed", reply)
            return warnings_of(reply)

        with node:
            self.assertRegex(warnings(POSTGRES_PRELUDE, "old"), "without their types.*start a new Python session")
            self.assertIn("without their types", warnings('send(b"Q", b"select 1\\0")', "old"))
            self.assertEqual(warnings("1", "old"), "")
            self.assertEqual(warnings(f'{PRELUDE}send("PING")', "old"), "")
            self.assertEqual(warnings(POSTGRES_PRELUDE, "new"), "")
