"""The cluster that all tests share, and a handle to a task on it."""

import contextlib
import os
import socket
import subprocess
import tempfile
import unittest
import uuid
from collections.abc import Iterator
from pathlib import Path

from protocol import Client, Json, wait_for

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


class Cluster:
    def __init__(self, program: str, directory: Path) -> None:
        self.program = program
        self.directory = directory
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        with contextlib.ExitStack() as stack:
            ports = [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(6)]
        self.ports = ports[:3]
        self.addresses = [f"127.0.0.1:{port}" for port in ports[3:]]
        self.environment = {**os.environ, "MCP_V8_CLUSTER_SECRET": uuid.uuid4().hex}
        (directory / "config.toml").write_text(CONFIG)

    def start_node(self, node: int) -> None:
        peers = ",".join(f"n{index}={address}" for index, address in enumerate(self.addresses))
        command = [self.program, "--config", "config.toml", "--auth", "keys", "--audit-log", f"n{node}.audit"]
        command += ["--node-id", f"n{node}", "--cluster-addr", self.addresses[node], "--peers", peers]
        command += ["--directory-path", f"n{node}", "--http-port", str(self.ports[node])]
        with (self.directory / f"n{node}.log").open("ab") as log:
            self.processes[node] = subprocess.Popen(command, cwd=self.directory, env=self.environment, stdout=log, stderr=log)

    def wait_until_ready(self) -> None:
        def is_ready(node: int) -> bool:
            assert self.processes[node].poll() is None, (self.directory / f"n{node}.log").read_text()
            with contextlib.suppress(OSError), Client([self.ports[node]], "").open("/readyz", None, "*/*") as response:
                return response.status == 200
            return False

        wait_for("the nodes to be ready", lambda: all(map(is_ready, self.processes)))

    def start(self) -> None:
        for node in range(3):
            self.start_node(node)
        self.wait_until_ready()
        self.alice = self.create_key("alice")
        self.colleague = self.create_key("colleague", "--owner", "alice")
        self.bob = self.create_key("bob")
        self.admin = self.create_key("root", "--role", "admin")

    def create_key(self, *arguments: str) -> Client:
        command = [self.program, "key", "create", *arguments, "--endpoints", ",".join(self.addresses)]
        created = subprocess.run(command, env=self.environment, capture_output=True, text=True, check=True)
        client = Client(self.ports, created.stdout.strip())
        wait_for("the key to reach all nodes", lambda: all(client.send("/api/me")[0] == 200 for _ in self.ports))
        return client

    def kill(self, node: int) -> None:
        self.processes[node].kill()
        self.processes[node].wait()

    def leader(self) -> int:
        return int(wait_for("a leader", lambda: self.admin.call("/api/cluster").get("leader"))[1:])


@contextlib.contextmanager
def running_cluster(program: str) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(program, Path(directory))
        try:
            cluster.start()
            yield cluster
        finally:
            for node in cluster.processes:
                cluster.kill(node)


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

        return [{**call, "claim": request["claim"]} for call in wait_for("calls", attempt)]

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

        return wait_for(f"waiting.{field}", read)

    def decide(self, question: Json, outcome: Json) -> None:
        self.client.call(f"{self.path}/signals/outcome?question={question['id']}", outcome)

    def end(self) -> Json:
        wait_for("the task to end", lambda: self.client.call(f"{self.path}?wait=30")["status"] not in ("queued", "running"))
        return self.client.call(self.path)

    def result(self) -> Json:
        task = self.end()
        assert task["status"] == "succeeded", task
        return task["report"]["result"]


class ClusterTest(unittest.TestCase):
    cluster: Cluster
    maxDiff = None

    def task(self, code: str, *tools: Json) -> Task:
        request = {"code": code, "tools": tools, "idempotency_key": uuid.uuid4().hex}
        return Task(self.cluster.alice, self.cluster.alice.call("/api/tasks", request))
