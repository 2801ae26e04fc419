"""Three nodes, each under its own memory limit."""

import contextlib

from tests.harness.memory_limit import MemoryLimit
from tests.harness.testbed import Cluster
from tests.product.python.client import Client
from tests.product.python.fixtures import program

from .limited_node import at_once, metric
from .test_runs import FILL, FLAGS, LIMITS

PEOPLE = 15


def test_pressure_on_every_node_causes_no_election_and_loses_no_session():
    with contextlib.ExitStack() as stack:
        cluster = Cluster(program(), *FLAGS, "--timeout-secs=120")
        limits = [stack.enter_context(MemoryLimit(1024)) for _ in cluster.nodes]
        for node, limit in zip(cluster.nodes, limits, strict=True):
            limit.confine(node)
            node.client = Client(node.port)
        nodes = stack.enter_context(cluster).nodes
        terms = [metric(node, "cluster_term") for node in nodes]
        code = f"globalThis.count = (globalThis.count ?? 0) + 1; {FILL} blocks = null; count"

        def count(person, shift):
            return nodes[(person + shift) % len(nodes)].client.result(code, session=f"s{person}", **LIMITS)

        assert at_once(PEOPLE, lambda person: count(person, 0)) == [1] * PEOPLE
        assert at_once(PEOPLE, lambda person: count(person, 1)) == [2] * PEOPLE
        assert sum(metric(node, "memory_stops_total") for node in nodes) > 0
        assert [metric(node, "cluster_term") for node in nodes] == terms
        assert [limit.kernel_kills() for limit in limits] == [0, 0, 0]
