"""Python sessions on a node with the 2 GiB that the Compose files give it."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from .limited_node import at_once, metric, python_node

TABLE = """
import numpy as np, pandas as pd
frame = pd.DataFrame(np.random.default_rng(input['seed']).integers(0, 1000, (input['mib'] * 2**20 // 80, 10), dtype="int64"))
total = int(frame.sum().sum())
total"""


def load(node, person, mib):
    return node.client.result(TABLE, input={"seed": person, "mib": mib}, session=f"p{person}")


@pytest.mark.parametrize(("people", "mib"), [(4, 40), (4, 150), (5, 300), (15, 300)])
def test_everyone_loads_a_table_at_once_and_finds_it_again(people, mib):
    with python_node() as node:
        term = metric(node, "cluster_term")
        totals = at_once(people, lambda person: load(node, person, mib))
        assert len(set(totals)) == people
        assert at_once(people, lambda person: node.client.result("int(frame.sum().sum())", session=f"p{person}")) == totals
        assert metric(node, "cluster_term") == term


def test_large_restores_leave_a_small_node_its_own_memory():
    # Random numbers do not compress, so a restore also has to read as much as it writes.
    create = "import numpy as np, pandas as pd; frame = pd.DataFrame(np.random.rand(2_000_000, 10)); len(frame)"
    is_done = threading.Event()

    def run_small_steps():
        while not is_done.wait(1):
            assert node.client.result("6 * 7") == 42

    with python_node(limit_mb=1536) as node, ThreadPoolExecutor() as pool:
        steps = pool.submit(run_small_steps)
        try:
            for code in create, "len(frame.sort_values(4))":
                assert at_once(6, lambda person, code=code: node.client.result(code, session=f"p{person}")) == [2_000_000] * 6
        finally:
            is_done.set()
        steps.result()


def test_idle_sessions_make_room_without_a_stop():
    with python_node() as node:
        totals = [load(node, person, 300) for person in range(6)]
        assert [node.client.result("total", session=f"p{person}") for person in range(6)] == totals
        assert metric(node, "memory_stops_total") == 0


def test_small_sessions_stay_warm():
    with python_node() as node:

        def take_turns():
            for person in range(6):
                assert node.client.result("1 + 1", session=f"p{person}") == 2
            return metric(node, "session_restore_seconds_count")

        assert take_turns() == take_turns()
        assert "memory" not in node.cli("admin", "status", f"--directory-path={node.data}")


def test_a_set_limit_of_warm_sessions_still_applies():
    with python_node("--sessions-warm-mb=100") as node:
        node.client.result("1 + 1", session="s")
        node.wait_until("the eviction", lambda: metric(node, "session_warm_processes") == 0)
