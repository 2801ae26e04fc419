"""The nodes that serve a fleet, and their optional bucket."""

import contextlib
import secrets
import tempfile
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import footprint
import slow_tool
from ageing_proxy import AgeingProxy
from harness import ERRORS_ONLY

from tests.harness.seaweedfs import BUCKET, SeaweedFs
from tests.harness.testbed import Cluster, Node


@dataclass
class Deployment:
    """Each measurement is the total of all nodes and their workers."""

    nodes: list[Node]
    bucket_proxy: AgeingProxy | None

    def cpu_time(self) -> footprint.CpuTime:
        times = [footprint.cpu_time(node.process.pid) for node in self.nodes]
        return footprint.CpuTime(sum(time.node_ms for time in times), sum(time.workers_ms for time in times))

    def memory_mib(self) -> float:
        return sum(footprint.total_memory_mib(node.process.pid) for node in self.nodes)

    def descriptors(self) -> int:
        return sum(len(footprint.descriptors(node.process.pid)) for node in self.nodes)

    def stored_mib(self) -> float:
        # Snapshots bound the Raft log.
        return sum(footprint.disk_mib(node.data) - footprint.disk_mib(node.data / "raft") for node in self.nodes)

    def take_bucket_traffic(self) -> tuple[Counter[str], Counter[str]]:
        return self.bucket_proxy.take_traffic() if self.bucket_proxy else (Counter(), Counter())

    def print_bucket_traffic(self, runs: int, seconds: float) -> None:
        if self.bucket_proxy is None:
            return
        requests, sizes = self.take_bucket_traffic()
        rows = [(kind, count, sizes[kind]) for kind, count in requests.most_common()]
        print("\n| S3 requests | Count | Per run | Per second | KiB per run |\n|---|---:|---:|---:|---:|")
        for kind, count, size in *rows, ("All", requests.total(), sizes.total()):
            print(f"| {kind} | {count} | {count / runs:.3f} | {count / seconds:.2f} | {size / 1024 / runs:.1f} |")


@contextlib.contextmanager
def deploy(program: str, *flags: str, size: int, has_bucket: bool) -> Iterator[Deployment]:
    with contextlib.ExitStack() as stack:
        flags = (slow_tool.config_flag(Path(stack.enter_context(tempfile.TemporaryDirectory()))), *flags)
        environment = dict(ERRORS_ONLY)
        proxy = None
        if has_bucket:
            bucket = stack.enter_context(SeaweedFs())
            proxy = stack.enter_context(AgeingProxy(bucket.port, added_age=timedelta()))
            environment |= bucket.node_environment | {"AWS_ENDPOINT_URL": proxy.url}
            flags = (f"--s3-bucket={BUCKET}", *flags)
        if size == 1:
            nodes = [stack.enter_context(Node(program, *flags, environment=environment))]
        else:
            environment["MCP_V8_CLUSTER_SECRET"] = secrets.token_hex()
            nodes = stack.enter_context(Cluster(program, *flags, size=size, environment=environment)).nodes
        yield Deployment(nodes, proxy)
