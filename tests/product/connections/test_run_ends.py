"""What the end of a run waits for, and what it says about writes without an answer."""

from concurrent.futures import ThreadPoolExecutor

from tests.harness.testbed import wait_until

from .fixtures import IN_DOUBT, UNANSWERED, ConnectionTest, rows, valkey, warnings_of

SLOW_INSERT = '"insert into notes select $1::text from pg_sleep({secs})", [input]'


class Timers(ConnectionTest):
    def test_the_timers_of_a_pool_do_not_hold_the_run(self):
        code = "const db = new pg.Pool({ ...settings(input), idleTimeoutMillis: 3_600_000, maxLifetimeSeconds: 3600 }); await pid(db)"
        self.assertEqual(self.result(code), self.result("await pid(db)"))

    def test_the_timers_of_postgres_js_do_not_hold_the_run(self):
        query = "(await sql`select pg_backend_pid() as pid`)[0].pid"
        pid = self.result(f'import postgres from "postgres"; const sql = postgres(process.env.DATABASE_URL); {query}')
        self.assertEqual(self.result(query), pid)

    def test_the_timers_of_a_pool_continue_in_the_next_run(self):
        self.result("const db = new pg.Pool({ ...settings(input), idleTimeoutMillis: 2000 }); await pid(db)")
        self.assertEqual(self.result("const before = db.totalCount; await sleep(2500); [before, db.totalCount]"), [1, 0])

    def test_the_timers_of_the_code_still_hold_the_run(self):
        self.result("const db = newPool(input); await pid(db); setTimeout((name) => insert(db, name), 1500, input); 0")
        self.assertEqual(rows(self.name), 1)


class Answers(ConnectionTest):
    def test_code_without_a_top_level_await_finishes_its_writes(self):
        code = f"""
            async function main() {{
              const db = await newClient(input);
              await db.query("select pg_sleep(1.5)");
              await db.query({SLOW_INSERT.format(secs=0.1)});
              console.log("inserted");
            }}
            main(); 0"""
        reply = self.execute(code, session=None)
        self.assertEqual((reply["output"], warnings_of(reply), rows(self.name)), ("inserted\n", "", 1))

    def test_a_quick_write_that_nothing_awaits_is_answered(self):
        self.result("const db = await newClient(input); insert(db, input); 0", session=None)
        self.assertEqual(rows(self.name), 1)

    def test_a_slow_write_that_nothing_awaits_warns(self):
        for session in None, self.name:
            reply = self.execute(f"const db = await newClient(input); db.query({SLOW_INSERT.format(secs=3600)}); 0", session=session)
            self.assertEqual(reply["status"], "completed", reply)
            self.assertRegex(warnings_of(reply), f"{self.address} .*{UNANSWERED}")

    def test_a_safe_server_needs_no_warning(self):
        self.result('const db = await newClient(input, "SAFE"); db.query("select pg_sleep(3600)"); 0', session=None)


class Breaks(ConnectionTest):
    def break_after_insert(self, rule, code):
        """The row is stored, but the connection ends instead of its answer."""
        relay = self.node.relays[rule]
        self.result(f'const db = newPool(input, "{rule.upper()}"); await pid(db)')
        relay.drops_replies = True
        with ThreadPoolExecutor() as pool:
            try:
                reply = pool.submit(self.execute, code)
                wait_until("the row", lambda: rows(self.name))
            finally:
                relay.drops_replies = False
                relay.cut()
        return reply.result()

    def test_a_retry_after_a_break_warns(self):
        reply = self.break_after_insert("default", "await insert(db, input).catch(() => insert(db, input))")
        self.assertEqual((reply["status"], rows(self.name)), ("completed", 2))
        self.assertRegex(warnings_of(reply), f"{self.node.relays['default'].address} .*{IN_DOUBT}")

    def test_a_failed_run_warns_too(self):
        reply = self.break_after_insert("default", "await insert(db, input)")
        self.assertEqual((reply["status"], rows(self.name)), ("failed", 1))
        self.assertIn(IN_DOUBT, warnings_of(reply))

    def test_a_break_at_a_safe_server_does_not_warn(self):
        reply = self.break_after_insert("safe", 'await insert(db, input).catch(() => "broken")')
        self.assertEqual((reply["result"], warnings_of(reply)), ("broken", ""))

    def test_a_retry_after_the_timeout_of_a_driver_warns(self):
        reply = self.execute(f"""
            const db = newPool(input);
            await pid(db);
            await db.query({{ text: "insert into notes select $1::text from pg_sleep(2)", values: [input], query_timeout: 500 }})
              .catch(() => db.query({SLOW_INSERT.format(secs=2)})); 0""")
        wait_until("both rows", lambda: rows(self.name) == 2)
        self.assertRegex(warnings_of(reply), f"{IN_DOUBT}|{UNANSWERED}")

    def break_blocked_command(self, code):
        """Valkey closes the connection while the code's BLPOP waits. ioredis reconnects, and sends the command again."""
        client_id = self.result('import Redis from "ioredis"; const redis = new Redis(process.env.REDIS_URL); await redis.client("id")')
        with ThreadPoolExecutor() as pool:
            reply = pool.submit(self.execute, code)
            wait_until("the command", lambda: "cmd=blpop" in valkey().query("client", "list", "id", str(client_id)))
            valkey().query("client", "kill", "id", str(client_id))
            valkey().query("rpush", self.name, "item")
        self.assertEqual(reply.result()["result"], [self.name, "item"])
        return reply.result()

    def test_the_resend_of_ioredis_warns(self):
        self.assertIn(IN_DOUBT, warnings_of(self.break_blocked_command("await redis.blpop(input, 0)")))

    def test_a_break_between_pipelined_writes_warns(self):
        """The reply to the first command does not answer the second."""
        reply = self.break_blocked_command("(await Promise.all([redis.ping(), redis.blpop(input, 0)]))[1]")
        self.assertIn(IN_DOUBT, warnings_of(reply))
