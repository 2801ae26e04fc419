"""Python sessions on a node with the 2 GiB that the Compose files give it."""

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
