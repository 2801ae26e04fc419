"""What a passing suite does not show: cleanup, port reservations and failure reports."""

import contextlib
import io
import os
import select
import socket
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .testbed import ROOT, TIMEOUT_SECS, Cluster, Node, Process, recent_logs, reserve_port, wait_until

PROGRAM = os.environ["PROGRAM"]
PYTHON_PATH = {"PYTHONPATH": str(ROOT)}
PARENT = """
import pathlib
from tests.harness import testbed
with testbed.Process("sh", "-c", "echo $$; exec sleep 600", directory=pathlib.Path("child")) as child:
    print(child.first_line(), flush=True)
    child.process.wait()
"""
FAILING_SUITE = """
import unittest
from tests.harness import testbed
class Test(unittest.TestCase):
    def test_fails(self):
        self.enterContext(testbed.Process("sh", "-c", "echo the cause; exec sleep 600")).first_line()
        with self.subTest("a case"):
            self.fail()
"""


class TestbedTest(unittest.TestCase):
    def test_wait_returns_the_value_or_names_its_subject(self) -> None:
        self.assertEqual(wait_until("a number", [7, 0, None].pop), 7)
        with self.assertRaisesRegex(AssertionError, "waiting for a reply"):
            wait_until("a reply", lambda: False, timeout_secs=0)

    def test_node_keeps_its_port_and_data_until_the_block_ends(self) -> None:
        with Node(PROGRAM) as node:
            node.cli("tag", "put", "colour", '"green"', "--url", node.url)
            self.assertEqual(node.stop(), 0)
            # The thread ends before the node is used, which must not kill the node.
            with ThreadPoolExecutor() as pool:
                pool.submit(node.restart).result()
            self.assertIn("green", node.cli("tag", "get", "colour", "--url", node.url))
        self.assertIsNotNone(node.process.poll())
        self.assertFalse(node.directory.exists())

    def test_failed_start_prints_the_logs_and_cleans_up(self) -> None:
        cluster = Cluster(PROGRAM, size=2)
        cluster.node("n1").flags.append("--no-such-flag")
        with contextlib.redirect_stderr(io.StringIO()) as errors, self.assertRaisesRegex(AssertionError, "n1 exited with status 2"):
            self.enterContext(cluster)
        self.assertRegex(errors.getvalue(), "log of n1\n.*--no-such-flag")
        self.assertIsNotNone(cluster.node("n2").process.poll())
        self.assertEqual((cluster.directory.exists(), recent_logs()), (False, ""))

    def test_port_stays_reserved_after_its_server_stops(self) -> None:
        address = ("127.0.0.1", reserve_port())
        socket.create_server(address).close()
        with socket.socket() as other, self.assertRaisesRegex(OSError, "in use"):
            other.bind(address)

    def test_process_ends_with_a_killed_script(self) -> None:
        with Process(sys.executable, "-c", PARENT, environment=PYTHON_PATH) as parent:
            child = os.pidfd_open(int(parent.first_line()))
            self.addCleanup(os.close, child)
        self.assertEqual(select.select([child], [], [], TIMEOUT_SECS)[0], [child])

    def test_runner_fails_with_the_logs_or_without_tests(self) -> None:
        suite = Path(self.enterContext(tempfile.TemporaryDirectory()), "test_failing.py")
        suite.write_text(FAILING_SUITE)
        command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "--config-file", str(ROOT / "tests/pyproject.toml"), str(suite)]
        for pattern, status, expected in ("test_fails", 1, "log of sh\nthe cause"), ("missing", 5, "0 selected"):
            done = subprocess.run([*command, f"--match={pattern}"], env=os.environ | PYTHON_PATH, capture_output=True, text=True)
            self.assertEqual(done.returncode, status)
            self.assertIn(expected, done.stdout)
