"""What happens to a connection and its transaction between runs."""

from concurrent.futures import ThreadPoolExecutor

from tests.harness.testbed import wait_until

from .fixtures import ConnectionTest, Gate, backends, postgres, rows, unique, valkey, wait_closed


class NextRun(ConnectionTest):
    def test_the_next_run_continues_the_transaction(self):
        pid = self.open_transaction()
        self.result('await db.query("create temporary table draft as select 7 as n; select pg_advisory_lock(pg_backend_pid())"); 0')
        self.assertEqual(postgres().query(f"select pg_try_advisory_lock({pid})"), "f")
        self.assertEqual(self.result('await value(db, "select n from draft")'), 7)
        self.assertEqual(rows(self.name), 0)
        self.assert_kept(pid)

    def test_uploads_reads_renames_and_exceptions_keep_the_connection(self):
        pid = self.open_transaction()
        self.client.upload(self.name, "data.txt", b"text")
        self.client.call(f"{self.path}/variables")
        self.assertEqual(self.execute('await pid(db); throw new Error("committed")')["error"]["code"], "script_error")
        self.assertEqual(self.execute("not valid code")["error"]["code"], "syntax_error")
        self.client.call(f"{self.path}/rename", {"name": f"{self.name}-new"})
        self.assert_kept(pid, session=f"{self.name}-new")

    def test_a_redis_client_continues(self):
        first = self.result('import Redis from "ioredis"; const redis = new Redis(process.env.REDIS_URL); await redis.client("id")')
        self.assertEqual(self.result('await redis.client("id")'), first)

    def test_input_between_runs_arrives_once_and_in_order(self):
        self.result("""
            const db = await newClient(input), seen = [];
            db.on("notification", ({ payload }) => seen.push(payload));
            await db.query(`listen ${input}`); 0""")
        for number in range(5):
            postgres().query(f"notify {self.name}, '{number}'")
            self.result("0")
        self.assertEqual(self.result("await pid(db); seen"), list("01234"))

    def test_a_long_reply_arrives_whole_across_runs(self):
        self.result("""
            const db = await newClient(input);
            let text;
            await pid(db);
            value(db, "select string_agg(md5(n::text), '') from generate_series(1, 20000) n").then((result) => text = result);
            await once(db.connection.stream, "data"); 0""")
        digest = 'text && require("node:crypto").createHash("md5").update(text).digest("hex")'
        expected = postgres().query("select md5(string_agg(md5(n::text), '')) from generate_series(1, 20000) n")
        self.assertEqual(wait_until("the reply", lambda: self.result(f"await sleep(10); {digest}")), expected)

    def test_a_run_without_a_session_rolls_back(self):
        self.open_transaction(session=None)
        wait_closed(self.name)
        self.assertEqual(rows(self.name), 0)


class Copies(ConnectionTest):
    def heap(self):
        return self.client.call(self.path)["heap"]

    def test_a_copy_loses_the_connection_and_the_original_keeps_it(self):
        pid = self.open_transaction()
        with self.subTest("fork"):
            self.assert_lost(session=self.client.call("/api/sessions", {"from": self.name})["name"])
        with self.subTest("heap"):
            self.assert_lost(session=None, heap=self.heap())
        with self.subTest("template"):
            self.client.call(f"/api/templates/{self.name}", {"heap": self.heap()}, method="PUT")
            self.assert_lost(session=None, template=self.name)
            self.assert_lost(session=unique(), template=self.name)
        with self.subTest("export, to another owner's session of the same name"):
            self.node.bob.call(f"{self.path}/import", self.client.call(f"{self.path}/export"))
            self.assert_lost(client=self.node.bob)
        self.assert_kept(pid)

    def test_a_template_keeps_no_connection_of_its_setup(self):
        code = 'import pg from "pg"; const db = new pg.Pool({ connectionString: process.env.DATABASE_URL, application_name: input });'
        self.client.call(f"/api/templates/{self.name}", {"code": f'{code} await db.query("select 1"); 0', "input": self.name}, method="PUT")
        wait_closed(self.name)
        self.assertEqual(self.result_after_loss('(await db.query("select 2 as n")).rows', template=self.name), [{"n": 2}])

    def test_a_fork_never_reads_the_reply_of_the_original(self):
        with self.delayed_query() as query:
            reply = self.execute(f"const db = newPool(input); await pid(db); const pending = {query}.catch(() => 'lost'); 0")
            self.assertEqual(reply["status"], "completed", reply)
        fork = self.client.call("/api/sessions", {"from": self.name})["name"]
        code = """[await pending, await value(db, "select 'bob'")]"""
        self.assertEqual(self.result_after_loss(code, session=fork), ["lost", "bob"])
        self.assertEqual(self.result(code), ["alice", "bob"])

    def test_concurrent_sessions_get_their_own_replies(self):
        """All heaps start from one template, so their connections have equal ids."""

        def converse(client, session):
            self.result("const db = await newClient(input)", client=client, session=session)
            for _ in range(5):
                text = unique()
                self.assertEqual(self.result('await value(db, "select $1::text", input)', client=client, session=session, input=text), text)

        with ThreadPoolExecutor() as pool:
            list(pool.map(converse, [self.client, self.node.bob] * 2, [self.name] * 2 + [unique()] * 2))


class Endings(ConnectionTest):
    def test_a_killed_run_leaves_no_reply_for_the_next(self):
        first = self.result("const db = newPool(input); await pid(db)")
        with self.delayed_query() as query:
            execution = self.client.start(f"await {query}", session=self.name)
            wait_until("the query to wait", lambda: backends(self.name, "wait_event = 'advisory'"))
            self.client.call(f"{execution}/cancel", method="POST")
            self.assertEqual(self.client.call(f"{execution}?wait=50")["status"], "cancelled")
        second, text = self.result_after_loss("""[await pid(db), await value(db, "select 'bob'")]""")
        self.assertEqual(text, "bob")
        self.assertNotEqual(second, first)

    def test_a_timeout_leaves_no_reply_for_the_next_run(self):
        self.result("const db = newPool(input); await pid(db)")
        with self.delayed_query() as query:
            self.assertEqual(self.execute(f"await {query}", timeout_ms=1500)["error"]["code"], "timeout")
        self.assertEqual(self.result_after_loss("""await value(db, "select 'bob'")"""), "bob")

    def test_a_killed_run_closes_the_connection_at_once(self):
        self.open_transaction()
        self.assertEqual(self.execute("for (;;);", timeout_ms=1000)["error"]["code"], "timeout")
        wait_closed(self.name)
        self.assert_lost()

    def test_a_run_that_is_not_committed_closes_the_connection(self):
        self.open_transaction()
        self.result("0")
        gate = Gate()
        execution = self.client.start("await pid(db); await fetch(input); 0", session=self.name, input=gate.url)
        gate.wait_reached()
        self.client.call(f"{self.path}/reset", {"commit": -1})
        gate.open()
        self.assertNotEqual(self.client.call(f"{execution}?wait=50")["status"], "completed")
        wait_closed(self.name)
        self.assert_lost()

    def test_a_reset_closes_the_connection(self):
        self.open_transaction()
        self.result("await pid(db)")
        self.client.call(f"{self.path}/reset", {"commit": -1})
        wait_closed(self.name)
        self.assert_lost()

    def test_a_run_right_after_a_reset_does_not_get_the_connection(self):
        self.open_transaction()
        self.result("await pid(db)")
        self.client.call(f"{self.path}/reset", {"commit": -1})
        self.assert_lost()

    def test_a_reset_does_not_rewind_the_database(self):
        self.result("const db = newPool(input); await pid(db)")
        self.result("await insert(db, input)")
        self.client.call(f"{self.path}/reset", {"commit": -1})
        self.assertEqual(self.result_after_loss('await value(db, "select count(*)::int from notes where name = $1", input)'), 1)

    def test_a_deletion_closes_the_connection(self):
        self.open_transaction()
        heap = self.client.call(self.path)["heap"]
        self.client.call(self.path, method="DELETE")
        self.client.call("/api/sessions", {"name": self.name, "heap": heap})
        wait_closed(self.name)
        self.assert_lost()

    def test_a_new_owner_does_not_get_the_connection(self):
        self.open_transaction()
        self.node.admin.call(f"{self.path}/chown?owner=alice", {"owner": "bob"})
        self.assert_lost(client=self.node.bob)
        wait_closed(self.name)

    def test_a_list_without_the_host_closes_the_connection(self):
        pid = self.open_transaction()
        self.assertEqual(self.result("await pid(db)", allow_net=[postgres().entry()]), pid)
        self.assert_lost(allow_net=[self.address])
        wait_closed(self.name)


class Losses(ConnectionTest):
    def test_a_pool_of_three_works_in_the_first_run_after_a_loss(self):
        """The pool has no listener for `error`, so Node.js would exit."""
        three = 'await Promise.all([1, 2, 3].map(() => value(db, "select pg_backend_pid() from pg_sleep(0.5)")))'
        self.result(f"const db = newPool(input); {three}")
        self.assertEqual(len(backends(self.name)), 3)
        fork = self.client.call("/api/sessions", {"from": self.name})["name"]
        self.assertEqual(len(self.result_after_loss(three, session=fork)), 3)
        self.result(three, session=fork)

    def test_the_loss_arrives_before_any_code(self):
        self.result('const db = await newClient(input), errors = []; db.on("error", (error) => errors.push(error.code)); 0')
        self.assertEqual(self.result_after_loss("errors[0]", session=None, heap=self.client.call(self.path)["heap"]), "ECONNRESET")

    def test_an_error_of_the_code_still_fails_a_run_after_a_loss(self):
        self.result("const db = newPool(input); await pid(db)")
        reply = self.execute('setTimeout(() => { throw new Error("mine") }); 0', session=None, heap=self.client.call(self.path)["heap"])
        self.assertEqual(reply["error"]["message"], "mine")

    def test_the_node_never_reconnects(self):
        relay = self.node.relays["default"]
        self.address = relay.address
        self.result('const db = await newClient(input, "DEFAULT"); await db.query("begin"); await insert(db, input)')
        accepted = relay.accepted
        relay.cut()
        wait_closed(self.name)
        self.assert_lost()
        self.assertEqual(relay.accepted, accepted)

    def test_a_pool_replaces_a_connection_that_the_server_has_ended(self):
        pid = self.result("const db = newPool(input); await pid(db)")
        postgres().query(f"select pg_terminate_backend({pid}, 60000)")
        self.assertNotEqual(self.result_after_loss("await pid(db)"), pid)

    def test_ioredis_reconnects_after_a_run_that_did_not_use_it(self):
        self.address = f"127.0.0.1:{valkey().port}"
        client_id = self.result('import Redis from "ioredis"; const redis = new Redis(process.env.REDIS_URL); await redis.client("id")')
        valkey().query("client", "kill", "id", str(client_id))
        self.result_after_loss("0")
        self.assertEqual(self.result("await redis.incr(input)"), 1)
