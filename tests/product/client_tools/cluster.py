"""The cluster that all tests share, and a handle to a task on it."""

import unittest
import uuid

from tests.harness.testbed import Cluster, Node, wait_until

from .protocol import Client, Json

CONFIG = """
timeout-secs = 120
task-park-ms = 5000
[quotas.bob]
calls = 0
[tools]
approve = ["client.refund"]
[mcp_servers.github]
command = "false"
"""


class KeyedCluster(Cluster):
    """Three nodes that require API keys, and a client for each of four keys."""

    def __init__(self, program: str) -> None:
        flags = ["--config=../config.toml", "--auth=keys", "--audit-log=audit"]
        super().__init__(program, *flags, environment={"MCP_V8_CLUSTER_SECRET": uuid.uuid4().hex})
        (self.directory / "config.toml").write_text(CONFIG)
        self.ports = [node.port for node in self.nodes]

    def create_clients(self) -> None:
        self.alice = Client(self.ports, self.create_key("alice"))
        self.colleague = Client(self.ports, self.create_key("colleague", "--owner", "alice"))
        self.bob = Client(self.ports, self.create_key("bob"))
        self.admin = Client(self.ports, self.create_key("root", "--role", "admin"))

    def leader(self) -> Node:
        return self.node(wait_until("a leader", lambda: self.admin.call("/api/cluster").get("leader")))


class Task:
    def __init__(self, client: Client, created: Json) -> None:
        self.client = client
        self.path = f"/api/tasks/{created['task_id']}"

    def claim(self, **options: Json) -> list[Json]:
        """Waits for calls, and returns each with the token of its claim."""
        request = {"claim": uuid.uuid4().hex, "wait_ms": 30_000, "lease_ms": 600_000, **options}

        def attempt() -> list[Json]:
            reply = self.client.call(f"{self.path}/calls/claim", request)
            assert not reply["finished"], self.client.call(self.path)
            return reply["calls"]

        return [{**call, "claim": request["claim"]} for call in wait_until("calls", attempt)]

    def claimable(self) -> list[Json]:
        return self.client.call(f"{self.path}/calls/claim", {"claim": uuid.uuid4().hex})["calls"]

    def answer(self, call: Json, **outcome: Json) -> bool:
        return self.client.call(f"{self.path}/calls/{call['call_id']}/result", {"claim": call["claim"], **outcome})["accepted"]

    def waiting(self, field: str, count: int | None = None) -> Json:
        """Waits until this field of `waiting` is set, with `count` items if that is given."""

        def read() -> Json:
            task = self.client.call(self.path)
            assert task["status"] in ("queued", "running"), task
            value = task.get("waiting", {}).get(field)
            return value if count is None or len(value or []) == count else None

        return wait_until(f"waiting.{field}", read)

    def decide(self, question: Json, outcome: Json) -> None:
        self.client.call(f"{self.path}/signals/outcome?question={question['id']}", outcome)

    def end(self) -> Json:
        wait_until("the task to end", lambda: self.client.call(f"{self.path}?wait=30")["status"] not in ("queued", "running"))
        return self.client.call(self.path)

    def result(self) -> Json:
        task = self.end()
        assert task["status"] == "succeeded", task
        return task["report"]["result"]


class ClusterTest(unittest.TestCase):
    cluster: KeyedCluster
    maxDiff = None

    def task(self, code: str, *tools: Json) -> Task:
        request = {"code": code, "tools": tools, "idempotency_key": uuid.uuid4().hex}
        return Task(self.cluster.alice, self.cluster.alice.call("/api/tasks", request))
