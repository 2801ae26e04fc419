"""Kills clients and nodes. The file's name makes these tests run last."""

import contextlib
import subprocess
import sys
from collections.abc import Iterator

from tests.harness.testbed import ROOT, Node

from .cluster import ClusterTest, Task
from .protocol import PATIENCE_SECS, Client

PROGRAM = """
const squares = [];
for (let start = 0; start < 100; start += 5) {
  console.log(start);
  squares.push(...await Promise.all([0, 1, 2, 3, 4].map(offset => tools.square({n: start + offset}))));
}
squares
"""


class KillTests(ClusterTest):
    @contextlib.contextmanager
    def application(self, task: Task, blocked: int) -> Iterator[subprocess.Popen[str]]:
        ports = ",".join(map(str, self.cluster.ports))
        command = [sys.executable, "-m", f"{__package__}.application", ports, task.client.key, task.path, str(blocked)]
        with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            try:
                yield process
            finally:
                process.kill()

    def kill_node(self, node: Node) -> None:
        node.kill()
        self.addCleanup(self.cluster.wait_ready)
        self.addCleanup(node.start)

    def test_a_task_survives_its_client_and_then_the_leader(self) -> None:
        task = self.task(PROGRAM, {"name": "square"})

        def started(process: subprocess.Popen[str], count: int) -> list[int]:
            return [int(process.stdout.readline()) for _ in range(count)]

        with self.application(task, blocked=32) as first:
            self.assertEqual(started(first, 33), list(range(33)))
        with self.application(task, blocked=61) as second:
            self.assertEqual(started(second, 2), [33, 34])
            task.waiting("client_calls", 1)
            [question] = task.waiting("signals", 1)
            self.assertIn('{"n":32}', question["question"])
            task.decide(question, "again")
            self.assertEqual(started(second, 28), [32, *range(35, 62)])
            self.kill_node(self.cluster.leader())
            rest, _ = second.communicate("\n", timeout=PATIENCE_SECS)
            self.assertEqual(list(map(int, rest.split())), list(range(62, 100)))
        self.assertEqual(task.result(), [n * n for n in range(100)])
        self.assertEqual(task.end()["report"]["output"].split(), [str(start) for start in range(0, 100, 5)])

    def test_only_a_task_survives_the_node_that_runs_it(self) -> None:
        # The timer keeps the program on its node.
        code = "const timer = setInterval(() => {}, 200); await tools.pay({}).finally(() => clearInterval(timer))"
        task = self.task(code, {"name": "pay"})
        [call] = task.claim()
        node = self.cluster.node(task.client.call(task.path)["node"])
        other_ports = [port for port in self.cluster.ports if port != node.port]
        Client([node.port], task.client.key).call("/api/exec", {"code": "1", "session": "lost"})
        request = {"code": code, "tools": [{"name": "pay"}], "session": "lost", "idempotency_key": "once"}
        with Client(other_ports, task.client.key).stream("/api/exec", request) as events:
            self.assertEqual([next(events)[0], next(events)[0]], ["start", "call"])
            self.kill_node(node)
            self.assertEqual([(name, data.get("code")) for name, data in events], [("error", "outcome_unknown")])
        task.answer(call, result="paid")
        self.assertEqual(task.result(), "paid")
