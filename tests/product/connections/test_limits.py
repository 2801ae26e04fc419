"""The limits on the connections that a node keeps between runs."""

import socket

from tests.harness.testbed import TIMEOUT_SECS, wait_until

from .fixtures import OPAQUE, ConnectionTest, DatabaseNode, backends, rows, unique, wait_closed, warnings_of

MIB = 1 << 20


class IdleLimit(ConnectionTest):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(DatabaseNode("--tcp-idle-secs=1"))
        cls.node.client.create_template()

    def test_an_idle_connection_closes(self):
        self.open_transaction()
        wait_closed(self.name)
        reply = self.execute("await pid(db)")
        self.assertIn("not queryable", reply["error"]["message"])
        self.assertIn("1 s without a run (--tcp-idle-secs)", warnings_of(reply))
        self.assertEqual(rows(self.name), 0)

    def test_the_limit_does_not_interrupt_a_query(self):
        code = """await value(newPool(input), "select 'answer' from pg_sleep(2)")"""
        self.assertEqual((self.result(code), self.client.task(code, input=self.name).result()), ("answer", "answer"))

    def test_a_task_parks_once_a_reply_is_overdue(self):
        code = 'const db = newPool(input); await pid(db); db.query("select pg_sleep(3600)").catch(() => {}); await signal("go"); 0'
        task = self.client.task(code, input=self.name)
        task.waiting("parked")
        task.signal("go", True)
        # The write is still in doubt.
        wait_until("the question", lambda: "outcome" in [asked["name"] for asked in task.waiting("signals")], interval_secs=0.2)


class Silence(ConnectionTest):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(DatabaseNode("--tcp-idle-secs=10"))
        cls.node.client.create_template()

    def test_silence_settles_the_writes_of_another_protocol(self):
        task = self.client.task(f'{OPAQUE} await signal("go")', input=self.name)
        task.waiting("parked")
        steps = self.client.call(task.path)["steps"]
        wait_until("the step after the silence", lambda: self.client.call(task.path)["steps"] > steps, interval_secs=0.2)
        self.node.kill()
        self.node.restart()
        task.signal("go", "resumed")
        self.assertEqual(task.result(), "resumed")


class Capacity(ConnectionTest):
    @classmethod
    def setUpClass(cls):
        cls.listener = cls.enterClassContext(socket.create_server(("127.0.0.1", 0)))
        cls.port = cls.listener.getsockname()[1]
        rule = f'[net.listener]\nhosts = ["tcp://127.0.0.1:{cls.port}"]\n'
        cls.node = cls.enterClassContext(DatabaseNode("--net-calls-max=8", "--net-run-calls-max=8", "--sessions-warm-max=1", config=rule))
        cls.node.client.create_template()

    def tearDown(self):
        self.client.call(self.path, method="DELETE")
        wait_closed(self.name)

    def test_a_session_without_a_process_keeps_its_connection(self):
        pid = self.open_transaction()
        self.result("0", session=unique())
        wait_until("the eviction", lambda: not self.client.call(self.path)["warm"])
        self.assert_kept(pid)

    def test_kept_connections_leave_half_of_the_calls_free(self):
        self.result("const clients = await Promise.all([1, 2, 3, 4, 5, 6].map(() => newClient(input))); 0")
        works = self.result_after_loss("await Promise.all(clients.map((client) => pid(client).then(Boolean, () => false)))")
        self.assertIn(works.count(True), range(1, 5))
        self.assertEqual(len(backends(self.name)), works.count(True))

    def test_the_node_does_not_collect_input_between_runs(self):
        self.result(f"const socket = await connect({self.port}); let count = 0; socket.on('data', (data) => count += data.length); 0")
        self.listener.settimeout(TIMEOUT_SECS)
        server = self.enterContext(self.listener.accept()[0])
        server.settimeout(1)
        sent = 0
        with self.assertRaises(TimeoutError):
            while sent < 64 * MIB:
                sent += server.send(bytes(MIB))
        self.assertEqual(self.result("while (count < input) await once(socket, 'data'); count", input=sent), sent)
