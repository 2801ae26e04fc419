"""The cluster of bench/overload: three nodes with default settings behind deploy/haproxy.cfg, and the load generator."""

import contextlib
import json
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import footprint
from harness import Client, Json

from tests.harness.testbed import Cluster, Node, reserve_port, responds, wait_until
from tests.interop.balancers.balancers import HAProxy, Ports

REQUEST_TIMEOUT_SECS = 30


@dataclass(frozen=True)
class Request:
    """In the path and the body, `{turn}` counts from 0 to `turns` - 1, and starts again."""

    path: str
    body: Json
    method: str = "POST"
    turns: int = 1
    accept: str = "application/json"


@dataclass(frozen=True)
class Outcome:
    """A line of `mcp-v8-load flood`."""

    turn: int
    due_secs: float
    ended_secs: float
    status: int
    retry_after_secs: int | None
    text: str

    @property
    def latency_secs(self) -> float:
        return self.ended_secs - self.due_secs


class Flood:
    """A running load generator."""

    def __init__(self, command: list[str], key: str, output: Path) -> None:
        self.output = output
        with output.open("wb") as file:
            self.process = subprocess.Popen(command, env={**os.environ, "MCP_V8_TOKEN": key}, stdout=file)

    def outcomes(self) -> list[Outcome]:
        """Waits until every request has ended."""
        if self.process.wait():
            raise subprocess.CalledProcessError(self.process.returncode, self.process.args)
        with self.output.open() as lines:
            return [Outcome(**json.loads(line)) for line in lines]


@dataclass
class Owner:
    """Sends an owner's requests through the load balancer."""

    key: str
    address: str
    load: str
    directory: Path
    cleanup: contextlib.ExitStack

    def call(self, path: str, body: Json = None) -> Json:
        with contextlib.closing(Client(self.address, timeout=REQUEST_TIMEOUT_SECS)) as client:
            return client.call(path, body, headers={"Authorization": f"Bearer {self.key}"})

    def flood(self, request: Request, seconds: float, *, rate: float = 0, clients: int = 0) -> Flood:
        """Starts an open loop at `rate`, or a closed loop of `clients`."""
        directory = Path(tempfile.mkdtemp(dir=self.directory))
        (directory / "body").write_text(json.dumps(request.body, separators=(",", ":")))
        command = [self.load, "flood", f"--url=http://{self.address}{request.path}", f"--body-file={directory / 'body'}"]
        command += [f"--method={request.method}", f"--accept={request.accept}", f"--turns={request.turns}"]
        command += [f"--seconds={seconds}", f"--patience-seconds={REQUEST_TIMEOUT_SECS}"]
        command += [f"--clients={clients}" if clients else f"--rate={rate}"]
        flood = Flood(command, self.key, directory / "outcomes")
        self.cleanup.callback(flood.process.kill)
        return flood


@dataclass
class BalancedCluster:
    nodes: list[Node]
    balancer: HAProxy
    operator: Owner
    # The owner who sends the overload, and the one who must not suffer from it.
    greedy: Owner
    modest: Owner

    def metrics(self, node: Node) -> dict[str, float]:
        with contextlib.closing(Client(node.address, timeout=REQUEST_TIMEOUT_SECS)) as client:
            client.request("GET", "/metrics", headers={"Authorization": f"Bearer {self.operator.key}"})
            text = client.getresponse().read().decode()
        return {name: float(value) for name, value in re.findall(r"^mcp_v8_(\S+) (\S+)$", text, re.MULTILINE)}

    def term(self) -> int:
        return max(int(self.metrics(node)["cluster_term"]) for node in self.nodes)

    def failed_health_checks(self) -> int:
        """How often HAProxy has taken a node out of the rotation."""
        return len(re.findall(r"^Server safe/n\d is DOWN", self.balancer.log(), re.MULTILINE))

    def problems(self) -> list[str]:
        """The codes that `admin status` reports."""
        try:
            return sorted({problem["code"] for problem in self.operator.call("/api/cluster")["problem_details"]})
        except OSError as error:
            return [f"no status ({error})"]

    def queued_tasks(self) -> int:
        return int(self.metrics(self.nodes[0])['tasks{state="queued"}'])

    def abnormalities(self) -> list[str]:
        """Queued tasks are normal, because a task waits for as long as necessary."""
        found = [f"{node.name} is not ready" for node in self.nodes if not responds(node.port, "/readyz")]
        if not self.queued_tasks():
            found += [f"{node.name} has queued runs" for node in self.nodes if self.metrics(node)["run_queued_executions"]]
        return found + self.problems()

    def own_cpu_ms(self) -> float:
        """The CPU time of the nodes without their workers."""
        return sum(footprint.process_cpu_ms(node.process.pid) for node in self.nodes)

    def reset_peak_memory(self) -> None:
        for node in self.nodes:
            Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")

    def memory_mib(self, field: str) -> float:
        """The largest value of a field of /proc/PID/status among the nodes' own processes."""
        return max(footprint.status(node.process.pid, field) for node in self.nodes) / 1024


@contextlib.contextmanager
def deploy(program: str, load: str, logs: Path | None) -> Iterator[BalancedCluster]:
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster(program, "--auth=keys", timing=()))
        backends = {node.name: Ports(node.port, reserve_port()) for node in cluster.nodes}
        balancer = stack.enter_context(HAProxy(backends, has_configured_limit=True))
        if logs:
            logs.mkdir(parents=True, exist_ok=True)
            stack.callback(lambda: [(logs / f"{one.name}.log").write_text(one.log()) for one in (*cluster.nodes, balancer)])

        def owner(name: str, *flags: str) -> Owner:
            return Owner(cluster.create_key(name, *flags), f"127.0.0.1:{balancer.ports.http}", load, cluster.directory, stack)

        deployed = BalancedCluster(cluster.nodes, balancer, owner("operator", "--role=admin"), owner("greedy"), owner("modest"))
        # The first session makes a node store its engine, which takes a CPU for some seconds.
        deployed.modest.call("/api/exec", {"code": "1", "session": "first"})
        wait_until("the engine to be stored", lambda: any("stored the engine" in node.log() for node in cluster.nodes))
        wait_until("the cluster to be idle", lambda: not deployed.abnormalities(), interval_secs=1)
        yield deployed
