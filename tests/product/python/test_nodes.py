"""Python on nodes that are not ready for it, lack it, or have another engine."""

import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from tests.harness.python_runtime import RuntimeServer
from tests.harness.releases import RELEASED_SCRIPT, released
from tests.harness.testbed import Node, wait_until

from .fixtures import IS_SOAK, PythonNode, PythonTest, program, services_config, shared_cluster


class HeldFiles(dict):
    """Delays every download until `released` is set."""

    def __init__(self, files):
        super().__init__(files)
        self.released = threading.Event()

    def get(self, path):
        self.released.wait()
        return super().get(path)


class NodeTests(PythonTest):
    def test_requests_wait_for_the_template_after_an_upgrade(self):
        if not RELEASED_SCRIPT.exists() and "CI" not in os.environ:
            self.skipTest("the binary of release 0.4.0 in ../shared/formats is missing; see CONTRIBUTING.md")
        source = self.enterContext(RuntimeServer())
        source.files = HeldFiles(source.files)
        self.addCleanup(source.files.released.set)
        pool = self.enterContext(ThreadPoolExecutor())
        node = PythonNode("--runs-max=1", source=source, is_prepared=False)
        client = node.client
        with Node(released(4, node.directory), directory=node.directory, port=node.port) as old_node:
            before = client.run("let n = 1", language="javascript", session="old")
            old_node.wait_until("its engine to be stored", lambda: "stored the engine" in old_node.log())
            self.assertEqual(old_node.stop(), 0)

        with node:
            waiting = [pool.submit(client.result, "7 // 2", **fields) for fields in ({}, {"session": "new"})]
            task = client.task("7 // 2")
            self.assertEqual(client.result("1 + 2", language="javascript"), 3)
            self.assertEqual(client.task("1 + 2", language="javascript").result(), 3)
            self.assertFalse(any(request.done() for request in waiting))
            source.files.released.set()
            self.assertEqual([request.result() for request in (*waiting, task)], [3, 3, 3])

            # The code is also valid JavaScript.
            status, problem = client.send("/api/exec", {"language": "python", "code": "n = 2", "session": "old"})
            self.assertEqual((status, problem["code"]), (409, "engine_unavailable"))
            self.assertIn("session migrate", problem["detail"])
            self.assertEqual(client.task("n = 2", session="old").end()["report"]["error"]["code"], "engine_unavailable")
            self.assertEqual(client.call("/api/sessions/old")["heap"], before["heap"])
            self.assertEqual(client.result("n", language="javascript", session="old"), 1)

    def turn_python_off(self, cluster, node):
        self.addCleanup(setattr, node, "flags", node.flags)
        self.addCleanup(node.kill)
        (node.directory / "plain.toml").write_text(services_config(cluster.directory))
        node.flags = [flag.replace("../config.toml", "plain.toml") for flag in node.flags if flag != "--python"]
        node.restart()

    def test_tasks_are_refused_once_no_node_has_python(self):
        cluster = shared_cluster()
        self.assertEqual([client.result("1") for client in cluster.clients], [1, 1, 1])
        for node in cluster.nodes:
            self.turn_python_off(cluster, node)
        request = {"language": "python", "code": "1"}
        wait_until("a refusal", lambda: cluster.clients[0].send("/api/tasks", request)[1].get("code") == "python_off", interval_secs=1)

    def test_a_node_without_python_passes_it_on(self):
        cluster = shared_cluster()
        first, second, plain = cluster.clients
        self.assertEqual((first.result("1"), second.result("1")), (1, 1))
        node = cluster.nodes[2]
        self.turn_python_off(cluster, node)

        self.assertEqual(plain.result("7 // 2"), 3)
        self.assertEqual([task.result() for task in [plain.task("7 // 2") for _ in range(3)]], [3, 3, 3])
        first.call("/api/sessions", {"name": self.session, "template": "python"})
        plain.result("let kept = 1", language="javascript", session=self.session)
        self.assertEqual(plain.call(f"/api/sessions/{self.session}")["node"], "n3")
        plain.result("n = 7 // 2", session=self.session)

        admin = ("admin", "--endpoints", cluster.endpoints)
        owner = plain.call(f"/api/sessions/{self.session}")["node"]
        node.cli(*admin, "drain", owner)
        self.addCleanup(node.cli, *admin, "undrain", owner)
        self.assertEqual(plain.result("n", session=self.session), 3)
        self.assertEqual(plain.result("kept", language="javascript", session=self.session), 1)

    # This loads the interpreter three times.
    if IS_SOAK:

        def test_migration_and_rebuild_replay_python(self):
            with PythonNode() as node:
                client = node.client
                node.environment["MCP_V8_URL"] = node.url
                client.call("/api/templates/shop", {"language": "python", "code": "prices = {'tea': 3}"}, method="PUT")
                client.result("prices['cake'] = input\nprices", input=4, template="shop", session="s")
                old_engine = client.call("/api/sessions/s")["engine"]
                self.assertEqual(node.stop(), 0)
                engine = node.directory / "other.engine"
                subprocess.run([program(), "engine", "--v8-flags=--no-opt", "--save", engine], check=True, capture_output=True)
                node.flags.append(f"--engine-file={engine}")
                node.restart()

                self.assertEqual(client.result("prices['cake']", session="s"), 4)
                node.cli("session", "migrate", "s", "--force")
                self.assertNotEqual(client.call("/api/sessions/s")["engine"], old_engine)
                self.assertEqual(client.result("prices", session="s"), {"tea": 3, "cake": 4})
                self.assertTrue(client.call("/api/templates/shop/rebuild", method="POST")["engine_current"])
                self.assertEqual(client.result("prices", template="shop"), {"tea": 3})
