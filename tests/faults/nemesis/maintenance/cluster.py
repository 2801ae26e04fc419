"""A cluster with scheduled backups, adjustable clocks and a load balancer, and the manual's procedures for its nodes."""

import contextlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from tests.harness.testbed import ROOT, Argument

from .. import network
from ..client import Endpoint
from ..history import Json
from ..nodes import ONCE_PORT, Cluster, Node
from ..options import Options
from ..timing import LivenessError, poll

BACKUP_SECS = 10
CLOCK_SOURCE = ROOT / "tests/it/tasks/skewed_clock.c"


class RecoveryNode(Node):
    """A standalone node without a cluster port, so it can read nothing but its own directory or bucket."""

    def cluster_flags(self) -> list[Argument]:
        return ["--runs-ready", "1", "--timeout-secs", "300"]


class ManagedCluster(Cluster):
    admin_timeout_secs = 30

    def __init__(self, options: Options, directory: Path) -> None:
        super().__init__(options, directory)
        self.compute_nodes = []
        self.recovery_node = RecoveryNode(self, 9)
        self.backups = directory / "backups"
        # The load balancer's backends. A drained node stays one until it is stopped, so it keeps receiving requests.
        self.backends = set(self.nodes)
        # A real load balancer. Without one, the callers choose among the backends.
        self.balancer: Endpoint | None = None

    def configuration(self) -> str:
        """The timeouts are long, because an election or an expired lease on a busy machine would be an unplanned fault."""
        return f"""
            runs-ready = 1
            timeout-secs = 300
            voters = {self.options.nodes}
            heartbeat-ms = 300
            election-ms-min = 2000
            election-ms-max = 3000
            node-lease-secs = 15
            stop-delay-secs = 1
            drain-timeout-secs = {round(self.options.timeout_secs)}
            backup-dir = "{self.backups}"
            backup-secs = {BACKUP_SECS}
            backup-count = 1
            backup-incremental = {json.dumps(self.options.seed % 2 == 1)}
            [history]
            pack-after-secs = 2
            [net.once]
            hosts = ["{network.HUB_ADDRESS}:{ONCE_PORT}"]
        """

    def start(self) -> None:
        self.enter_context(network.isolated({node.name: node.address for node in [*self.nodes, self.recovery_node]}))
        self.callback(self.save_logs)
        self.config_path.write_text(self.configuration())
        library = str(self.directory / "skewed_clock.so")
        network.execute("cc", "-shared", "-fPIC", "-O2", "-o", library, str(CLOCK_SOURCE))
        self.start_dependencies()
        for node in self.nodes:
            node.program = self.options.upgrade_from or self.options.program
            node.environment |= {"LD_PRELOAD": library, "SKEW_FILE": str(node.directory / "skew")}
            self.set_clock(node, 0)
            node.start()
        self.wait_ready()

    def start_dependencies(self) -> None:
        """A subclass starts the servers that its nodes need here, in the hub's namespace."""

    def set_clock(self, node: Node, offset_secs: int) -> None:
        staged = self.directory / "staged.skew"
        staged.write_text(str(offset_secs))
        staged.replace(node.environment["SKEW_FILE"])

    def offline_admin(self, *words: str | Path) -> subprocess.CompletedProcess[str]:
        """Runs a command that works on files. It gets no endpoint, so it cannot read from the cluster."""
        command = [self.options.program, "admin", *words]
        return subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=2 * self.options.timeout_secs)

    def query(self, *words: str) -> Json:
        """The output of an admin command, whatever its exit code."""
        return dict(json.loads(self.wait(f"admin {' '.join(words)}", lambda: self.try_admin(*words, "--json").stdout, 0.5)))

    def wait_healthy(self) -> Json:
        """Returns the first status without a problem and with complete copies."""
        status: Json = {}

        def is_healthy() -> bool:
            status.update(self.query("status"))
            return not status["problems"] and bool(status["copies_complete"])

        if not poll(is_healthy, self.deadline(), 0.5):
            raise LivenessError(f"status still has the problems {status['problems']}, and copies_complete={status.get('copies_complete')}")
        return status

    def wait_engines_stored(self) -> None:
        def are_stored() -> bool:
            engines = self.query("engines")["engines"]
            return bool(engines) and all(engine["kept"] for engine in engines)

        self.wait("the engines to be stored", are_stored, 1)

    def signal_stop(self, node: Node) -> None:
        self.backends.discard(node)
        node.may_exit = True
        node.process.terminate()

    def wait_stopped(self, node: Node) -> None:
        self.wait(f"{node} to stop", lambda: node.process.poll() is not None)
        if node.process.returncode:
            raise RuntimeError(f"{node} stopped with status {node.process.returncode}: {node.log_lines()[-3:]}")

    def stop(self, node: Node) -> None:
        self.signal_stop(node)
        self.wait_stopped(node)

    def wait_in_service(self, node: Node) -> None:
        self.wait(f"{node} to be ready", node.is_ready)
        self.backends.add(node)

    def start_empty(self, node: Node) -> None:
        def is_voter() -> bool:
            members = self.query("members")["members"]
            return any(member["name"] == node.name and member["role"] in ("voter", "follower", "leader") for member in members)

        shutil.rmtree(node.data)
        node.start()
        self.wait_in_service(node)
        self.wait(f"{node} to be a voter", is_voter, 0.5)

    @contextlib.contextmanager
    def maintenance(self, node: Node) -> Iterator[None]:
        """The procedure "Node maintenance" of docs/cluster-maintenance.md. The block runs while the node is stopped."""
        self.admin("drain", node.name)
        self.stop(node)
        yield
        node.start()
        self.admin("undrain", node.name, avoid=node)
        self.wait_in_service(node)
        self.admin("status")


def committed_index(status: Json) -> int:
    return max(int(node["committed_index"]) for node in status["nodes"])


def blob_files(node: Node) -> list[Path]:
    return sorted(node.data.glob(f"blobs/??/{'?' * 64}"))
