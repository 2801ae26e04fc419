"""Runs that keep all cores and the memory system busy do not disturb the cluster."""

from concurrent.futures import ThreadPoolExecutor

from .fixtures import PythonCluster, PythonTest, unique

CLIENTS = 24
ROWS = 1_800_000
# Eight columns of floats take 110 MiB.
PROGRAM = f"""
import numpy as np, pandas as pd
frame = pd.DataFrame(np.random.default_rng(1).random(({ROWS}, 8)), copy=False)
len(frame)
"""


class BusyClusterTests(PythonTest):
    def test_simultaneous_data_frames_change_no_leader(self):
        cluster = self.enterContext(PythonCluster("--runs-max=8", packages=["pandas"], timing=()))
        for client in cluster.clients:
            client.result("import pandas", session=unique())

        def build(number):
            client = cluster.clients[number % len(cluster.clients)]
            return client.result(PROGRAM, session=unique())

        def changes():
            lines = [line for node in cluster.nodes for line in node.log().splitlines()]
            return [line for line in lines if any(sign in line for sign in (" leads", "leadership", "marking it down", "cache a heap"))]

        before = changes()
        with ThreadPoolExecutor(CLIENTS) as clients:
            self.assertEqual(list(clients.map(build, range(CLIENTS))), [ROWS] * CLIENTS)
        self.assertEqual(changes(), before)
