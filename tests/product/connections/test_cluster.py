"""Connections when a session or a task moves to another node."""

import uuid

from tests.harness.testbed import Cluster, wait_until

from .fixtures import (
    IN_DOUBT,
    OPAQUE,
    ConnectionTest,
    DriverClient,
    Gate,
    backends,
    base_config,
    package_flags,
    program,
    rows,
    valkey,
    wait_closed,
    warnings_of,
)

BUSY_TASK = """
    const db = newPool(input);
    for (let count = 0; count < 20; count++) await db.query("insert into notes select $1::text from pg_sleep(0.2)", [input]);
    "done"
"""


class DatabaseCluster(Cluster):
    def __init__(self):
        super().__init__(program(), "--config=config.toml", *package_flags(), environment={"MCP_V8_CLUSTER_SECRET": uuid.uuid4().hex})
        for node in self.nodes:
            node.client = DriverClient(node.port)
            (node.directory / "config.toml").write_text(base_config())

    def admin(self, *words):
        return self.nodes[0].cli("admin", "--endpoints", self.endpoints, *words)

    def other_than(self, node):
        return next(other for other in self.nodes if other is not node)


class Moves(ConnectionTest):
    node = property(lambda self: self.cluster.nodes[0])

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(DatabaseCluster())
        cls.cluster.nodes[0].client.create_template()

    def setUp(self):
        super().setUp()
        self.cluster.start()

    def node_of(self, path):
        return self.cluster.node(self.client.call(path)["node"])

    def drain(self, node):
        self.addCleanup(self.cluster.admin, "undrain", node.name)
        self.cluster.admin("drain", node.name)

    def test_runs_through_any_node_use_one_connection(self):
        pid = self.open_transaction()
        for node in self.cluster.nodes * 3:
            self.assertEqual(self.result("await pid(db)", client=node.client), pid)
        self.assert_kept(pid)

    def test_a_new_leader_does_not_close_the_connection(self):
        pid = self.open_transaction()
        for node in self.cluster.nodes:
            self.cluster.admin("transfer-leader", node.name)
        self.assert_kept(pid)

    def test_a_drain_closes_the_connections_of_sessions(self):
        self.open_transaction()
        node = self.node_of(self.path)
        self.drain(node)
        wait_closed(self.name)
        self.assert_lost(client=self.cluster.other_than(node).client)

    def test_a_drain_lets_a_run_finish_its_transaction(self):
        self.open_transaction()
        node = self.node_of(self.path)
        execution = node.client.start('await db.query("select pg_sleep(4)"); await db.query("commit"); 0', session=self.name)
        wait_until("the query", lambda: backends(self.name, "wait_event = 'PgSleep'"))
        self.drain(node)
        self.assertEqual((node.client.call(f"{execution}?wait=50")["status"], rows(self.name)), ("completed", 1))

    def test_a_drain_moves_a_waiting_task_without_a_question(self):
        code = 'const db = newPool(input); await insert(db, input); await signal("go"); await insert(db, input)'
        task = self.client.task(code, input=self.name)
        task.waiting("parked")
        self.drain(self.node_of(task.path))
        wait_closed(self.name)
        task.signal("go", True)
        self.assertEqual((task.result(), rows(self.name)), (self.name, 2))
        self.assertIn(f"{self.address} was lost", warnings_of(task.end()))

    def test_a_drain_repeats_no_write_of_a_busy_task(self):
        task = self.client.task(BUSY_TASK, input=self.name)
        wait_until("the first row", lambda: rows(self.name))
        self.drain(self.node_of(task.path))
        self.assertEqual((task.result(), rows(self.name)), ("done", 20))
        self.assertNotIn(IN_DOUBT, warnings_of(task.end()))

    def test_a_shutdown_repeats_no_write_of_a_busy_task(self):
        task = self.client.task(BUSY_TASK, input=self.name)
        wait_until("the first row", lambda: rows(self.name))
        node = self.node_of(task.path)
        self.assertEqual(node.stop(), 0)
        node.restart()
        self.assertEqual((task.result(), rows(self.name)), ("done", 20))
        self.assertNotIn(IN_DOUBT, warnings_of(task.end()))

    def test_a_task_keeps_its_transaction_across_waits(self):
        """Another node could resume the task, but only its own node has the connection."""
        code = """
            const db = await newClient(input);
            await db.query("begin");
            for (let count = 0; count < 5; count++) await insert(db, input), await sleep("1s");
            await db.query("commit"); 0"""
        self.assertEqual((self.client.task(code, input=self.name).result(), rows(self.name)), (0, 5))

    def test_input_wakes_tasks_on_the_nodes_with_their_connections(self):
        names = [f"{self.name}{number}" for number in range(6)]
        code = f'{OPAQUE} `${{await Promise.race([once(opaque, "data"), sleep("1h")])}}`'
        tasks = [self.client.task(code, input=name) for name in names]
        for task in tasks:
            task.waiting("parked")
        for name, task in zip(names, tasks, strict=True):
            valkey().query("rpush", name, "item")
            self.assertIn("item", task.result())

    def test_a_failover_loses_the_connection(self):
        self.open_transaction()
        node = self.node_of(self.path)
        node.kill()
        survivor = self.cluster.other_than(node).client
        request = survivor.request('await db.query("commit")', session=self.name, idempotency_key=self.name)
        reply = wait_until("the failover", lambda: (sent := survivor.send("/api/exec", request))[0] == 200 and sent[1], interval_secs=1)
        self.assertIn("not queryable", reply["error"]["message"])
        self.assertIn(f"{self.address} was lost", warnings_of(reply))
        self.assertEqual((rows(self.name), backends(self.name)), (0, []))

    def test_another_node_asks_about_the_write_of_a_failed_node(self):
        gate = Gate()
        task = self.client.task(f'await insert(newPool(input), input); await fetch("{gate.url}"); "done"', input=self.name)
        gate.wait_reached()
        node = self.node_of(task.path)
        node.kill()
        gate.open()
        task.client = self.cluster.other_than(node).client
        wait_until("a leader", lambda: task.client.send(task.path)[0] == 200)
        self.assertEqual(([asked["name"] for asked in task.waiting("signals")], rows(self.name)), (["outcome"], 1))
        task.signal("outcome", "again")
        self.assertEqual((task.result(), rows(self.name)), ("done", 2))
