"""The nodes under test, their configuration and the scripted model."""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from tests.harness.testbed import ROOT, Argument, Environment, Process

from . import network
from .client import Endpoint
from .options import Options
from .timing import LivenessError, Result, now, poll

HERE = Path(__file__).resolve().parent
HTTP_PORT = 8080
RAFT_PORT = 7000
MODEL_PORT = 9000
# Two external services. Only the second one accepts idempotency keys.
ONCE_PORT = 9001
KEYED_PORT = 9002


class Node(Endpoint, Process):
    """A node in its own network namespace. Its `environment` adds to the cluster's."""

    role_flags: tuple[str, ...] = ()
    has_own_session = True

    def __init__(self, cluster: "Cluster", number: int) -> None:
        name = f"n{number}"
        Endpoint.__init__(self, f"{network.SUBNET}.{number}", HTTP_PORT, cluster.options.timeout_secs)
        Process.__init__(self, cluster.options.program, name=name, directory=cluster.directory / name)
        self.cluster = cluster
        self.raft_address = f"{self.address}:{RAFT_PORT}"
        self.data = self.directory / "data"
        self.launcher = network.inside(name)
        if cluster.options.mixed_with and (number + cluster.options.seed) % 2:
            self.program = cluster.options.mixed_with
        self.environment = {}
        self.joins = False
        self.may_exit = False
        self.is_frozen = False

    def __repr__(self) -> str:
        return self.name

    def others(self) -> list["Node"]:
        return [node for node in self.cluster.nodes if node is not self]

    def variables(self) -> Environment:
        return self.cluster.environment | self.environment | {"NEMESIS_NODE": self.name}

    def cluster_flags(self) -> list[Argument]:
        if self.joins:
            peers = "--join=" + ",".join(node.raft_address for node in self.others())
        else:
            peers = "--peers=" + ",".join(f"{node.name}={node.raft_address}" for node in self.cluster.nodes)
        return ["--config", self.cluster.config_path, "--cluster-addr", self.raft_address, peers, *self.role_flags]

    def start(self) -> None:
        self.flags = ["--node-id", self.name, "--directory-path", self.data, *self.cluster_flags()]
        self.flags += ["--bind-host", self.address, "--http-port", str(self.port), "--allowed-hosts", self.address]
        super().start()
        self.cluster.adopt(self)
        self.may_exit = False

    def kill(self) -> None:
        self.may_exit = True
        super().kill()

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        self.is_frozen = True
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)
            self.is_frozen = False

    def is_suspended(self) -> bool:
        """Whether all threads have stopped, which they do some time after SIGSTOP."""
        return os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WNOHANG | os.WNOWAIT) is not None

    @contextlib.contextmanager
    def killed(self) -> Iterator[None]:
        self.kill()
        try:
            yield
        finally:
            self.start()

    def log_lines(self) -> list[str]:
        return self.log().splitlines()

    def metrics(self) -> dict[str, float]:
        text = self.request("GET", "/metrics", timeout_secs=0.5 * self.cluster.options.time_scale).body.decode()
        return {name: float(value) for name, value in re.findall(r"^mcp_v8_(\w+) (\S+)$", text, re.MULTILINE)}

    def is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise RuntimeError(f"{self} has exited: {self.log_lines()[-3:]}")
        return self.request("GET", "/readyz").status == 200


class ComputeNode(Node):
    role_flags = ("--compute",)

    def was_removed(self) -> bool:
        return bool(self.process.poll()) and "start it again" in self.log_lines()[-1]

    def restart_if_removed(self) -> None:
        if self.was_removed():
            self.start()

    def is_ready(self) -> bool:
        self.restart_if_removed()
        return super().is_ready()


class Survey(NamedTuple):
    leader: Node | None
    term: int
    session_claims_by_pid: Counter[int]


class Cluster(contextlib.ExitStack):
    admin_timeout_secs = 5

    def __init__(self, options: Options, directory: Path) -> None:
        super().__init__()
        self.options = options
        self.directory = directory
        self.config_path = directory / "config.toml"
        self.projects = directory / "projects"
        self.tools = directory / "tools"
        self.nodes = [Node(self, number + 1) for number in range(options.nodes)]
        self.compute_nodes = [ComputeNode(self, 11 + index) for index in range(options.compute if options.workloads else 0)]
        self.model = Endpoint(network.MODEL_ADDRESS, MODEL_PORT, options.timeout_secs)
        # Time limits count from the end of the random faults.
        self.faults_end = 0.0
        # No client starts before this time.
        self.idle_until = 0.0
        self.processes: list[Process] = []
        self.environment = {
            **{name: os.environ[name] for name in ("PATH", "RUST_LOG") if name in os.environ},
            "HOME": str(directory),
            "AWS_EC2_METADATA_DISABLED": "true",
            "ANTHROPIC_API_KEY": "stand-in-key",
            "ANTHROPIC_BASE_URL": f"http://{network.MODEL_ADDRESS}:{MODEL_PORT}",
            "PROJECTS_PATH": str(self.projects),
            "MCP_V8_ALLOW_ANONYMOUS": "true",
            "MCP_V8_CLUSTER_SECRET": os.urandom(16).hex(),
            "MCP_V8_VERIFY_STATES": os.environ.get("MCP_V8_VERIFY_STATES", "false"),
        }
        self.admin_environment: dict[str, str] = {}
        # Workloads add their tables to the configuration file before the nodes start.
        self.workload_tables = ""

    def configuration(self) -> str:
        def server(name: str) -> str:
            return f"""[mcp_servers.{name}]
                command = "{sys.executable}"
                args = ["-S", "{HERE / "tool_server.py"}", "{self.tools}", "{name}"]
                env-vars = ["NEMESIS_NODE"]"""

        return f"""
            allow-commands = true
            runs-ready = 2
            timeout-secs = 300
            voters = {self.options.nodes}
            remove-after-secs = 2
            [history]
            pack-after-secs = 1
            pack-kb = 4
            [net.once]
            hosts = ["{network.HUB_ADDRESS}:{ONCE_PORT}"]
            [net.keyed]
            hosts = ["{network.HUB_ADDRESS}:{KEYED_PORT}"]
            idempotency = {{ header = "Idempotency-Key", for = "1h" }}
            [tools]
            approve = ["shop.pay", "slow.pay", "cart.pay"]
            timeout-secs = 300
            start-timeout-secs = 300
            {server("shop")}
            {server("slow")}
            {server("cart")}
            per = "session"
        """

    def start(self) -> None:
        """Must be called before any other thread starts, because it enters the hub's namespace."""
        self.enter_context(network.isolated({node.name: node.address for node in self.all_nodes()}))
        self.callback(self.save_logs)
        # Commands run as an unprivileged user, who must be able to reach the checkouts.
        self.directory.chmod(0o755)
        self.projects.mkdir()
        self.tools.mkdir()
        self.config_path.write_text(self.configuration() + self.workload_tables)
        stand_in = str(ROOT / "tests/harness/model_server/standin.py")
        self.launch("model", sys.executable, stand_in, "--host", self.model.address, "--port", str(MODEL_PORT), "--no-bodies")
        for node in self.all_nodes():
            node.start()
        self.wait("the model to start", lambda: self.model.request("GET", "/held").status == 200)
        self.wait_ready()
        for node in self.compute_nodes:
            self.wait(f"{node} to join", node.is_ready)

    def all_nodes(self) -> list[Node]:
        return [*self.nodes, *self.compute_nodes]

    def adopt(self, process: Process) -> None:
        """Kills a started process at the end of the run, and saves its log."""
        if process not in self.processes:
            self.processes.append(process)
            self.push(process)

    def launch(self, name: str, *command: Argument) -> Process:
        server = Process(*command, name=name, directory=self.directory / name, environment=self.environment)
        server.has_own_session = True
        server.start()
        self.adopt(server)
        return server

    def save_logs(self) -> None:
        if self.options.keep:
            for process in self.processes:
                (self.options.keep / f"{process.name}.log").write_text(process.log())

    def node(self, name: str) -> Node:
        return next(node for node in self.all_nodes() if node.name == name)

    def deadline(self) -> float:
        return max(now(), self.faults_end) + self.options.timeout_secs

    def wait(self, subject: str, condition: Callable[[], Result | None], interval_secs: float = 0.2) -> Result:
        if result := poll(condition, self.deadline(), interval_secs):
            return result
        raise LivenessError(f"waiting for {subject}")

    def wait_ready(self) -> None:
        for node in self.nodes:
            self.wait(f"{node} to be ready", node.is_ready)

    def try_admin(self, *words: str, avoid: Node | None = None) -> subprocess.CompletedProcess[str]:
        """Runs an operator's command once."""
        endpoints = ",".join(node.raft_address for node in sorted(self.nodes, key=lambda node: node is avoid))
        timeout_secs = round(self.admin_timeout_secs * self.options.time_scale)
        command = [str(self.options.program), "admin", "--endpoints", endpoints, "--timeout-secs", str(timeout_secs), *words]
        environment = self.environment | self.admin_environment
        try:
            return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=2 * timeout_secs)
        except subprocess.TimeoutExpired:
            return subprocess.CompletedProcess(command, -signal.SIGKILL, "", "the command did not exit")

    def admin(self, *words: str, avoid: Node | None = None) -> None:
        """Repeats an operator's command until it succeeds."""
        deadline = now() + self.options.timeout_secs
        while (done := self.try_admin(*words, avoid=avoid)).returncode:
            if now() > deadline:
                raise LivenessError(f"admin {' '.join(words)}: {done.stderr}{done.stdout}")
            time.sleep(0.4)

    def has_removed(self, node: Node) -> bool:
        listing = self.try_admin("members", "--output", "json", avoid=node)
        return listing.returncode == 0 and all(member["name"] != node.name for member in json.loads(listing.stdout)["members"])

    def survey(self) -> Survey:
        metrics = {node: node.metrics() for node in self.nodes}
        terms = {node: int(metrics[node].get("cluster_term", 0)) for node in self.nodes}
        leaders = [node for node in self.nodes if metrics[node].get("cluster_is_leader")]
        claims = Counter({node.process.pid: int(metrics[node].get("session_claims_total", 0)) for node in self.nodes})
        return Survey(max(leaders, key=lambda node: terms[node], default=None), max(terms.values()), claims)

    def crashes(self) -> Iterator[str]:
        for node in self.all_nodes():
            if node.process.poll() is not None and not node.may_exit:
                yield f"node exited: {node} with status {node.process.returncode}: {node.log_lines()[-2:]}"
            yield from (f"node panicked: {node}: {line}" for line in node.log_lines() if "panicked" in line)
