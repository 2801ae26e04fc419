"""Connections across the waits and the cancellation of a task."""

from tests.harness.testbed import wait_until

from .fixtures import IN_DOUBT, UNANSWERED, ConnectionTest, backends, postgres, rows, unique, wait_closed, warnings_of, web_server

BEGIN = 'const db = await newClient(input); await db.query("begin"); await insert(db, input);'


class Waits(ConnectionTest):
    def test_a_task_parks_and_keeps_its_transaction(self):
        task = self.client.task(f'{BEGIN} await signal("go"); await db.query("commit"); await pid(db)', input=self.name)
        task.waiting("parked")
        (pid,) = backends(self.name, "state = 'idle in transaction'")
        task.signal("go", True)
        self.assertEqual((task.result(), rows(self.name), warnings_of(task.end())), (pid, 1, ""))
        wait_closed(self.name)

    def test_many_tasks_park_after_few_steps(self):
        """A pause can overtake the call with which a task listens on its connection after a step."""
        tasks = [self.client.task('await pid(await newClient(input)); await signal("go")', input=self.name) for _ in range(12)]
        for task in tasks:
            self.addCleanup(self.client.call, f"{task.path}/cancel?force=true", method="POST")

        def have_parked():
            states = [self.client.call(task.path) for task in tasks]
            self.assertLessEqual(max(state.get("steps", 0) for state in states), 5)
            return all(state.get("waiting", {}).get("parked") for state in states)

        wait_until("the tasks to park", have_parked, interval_secs=0.5)

    def test_the_timers_of_a_pool_do_not_delay_a_task(self):
        pool = "const db = new pg.Pool({ ...settings(input), idleTimeoutMillis: 3_600_000 });"
        task = self.client.task(f'{pool} await pid(db); await signal("go"); await pid(db)', input=self.name)
        task.waiting("parked")
        (pid,) = backends(self.name)
        task.signal("go", True)
        self.assertEqual(task.result(), pid)

    def test_a_task_does_not_park_while_a_reply_is_outstanding(self):
        code = """const db = await newClient(input); await Promise.race([value(db, "select 'answer' from pg_sleep(2)"), sleep("1h")])"""
        self.assertEqual(self.client.task(code, input=self.name).result(), "answer")

    def test_steps_lose_and_repeat_no_bytes(self):
        code = f"""
            const db = await newClient(input), text = crypto.randomUUID().repeat(15_000);
            let isDone = false;
            const steps = (async () => {{
              while (!isDone) await fetch("{web_server().url}/step", {{ method: "POST" }});
            }})();
            const echoes = [];
            for (let count = 0; count < 2; count++) echoes.push(await value(db, "select $1::text", text + count) === text + count);
            isDone = true;
            await steps;
            echoes"""
        task = self.client.task(code, input=self.name)
        self.assertEqual((task.result(), warnings_of(task.end())), ([True, True], ""))

    def test_a_pool_reconnects_after_a_loss_during_a_wait(self):
        task = self.client.task('const db = newPool(input); await pid(db); await signal("go"); await insert(db, input)', input=self.name)
        task.waiting("parked")
        postgres().query(f"select pg_terminate_backend({backends(self.name)[0]}, 60000)")
        task.signal("go", True)
        self.assertEqual((task.result(), rows(self.name)), (self.name, 1))
        self.assertIn(f"{self.address} was lost", warnings_of(task.end()))

    def test_a_connection_passes_from_a_session_to_its_task_and_back(self):
        pid = self.open_transaction()
        task = self.client.task('await pid(db); await signal("go"); await pid(db)', session=self.name)
        task.waiting("parked")
        task.signal("go", True)
        self.assertEqual(task.result(), pid)
        self.assert_kept(pid)

    def test_a_run_that_overtakes_a_task_does_not_share_its_connection(self):
        pid = self.open_transaction()
        task = self.client.task('await pid(db); await signal("go"); await pid(db)', session=self.name)
        task.waiting("parked")
        self.assert_lost()
        task.signal("go", True)
        self.assertEqual(task.result(), pid)
        wait_closed(self.name)

    def test_an_overtaken_task_leaves_the_session_its_own_connection(self):
        self.result("0")
        task = self.client.task('await pid(await newClient("overtaken")); await signal("go")', session=self.name)
        task.waiting("parked")
        pid = self.execute(f"{BEGIN} await pid(db)")["result"]
        task.signal("go", True)
        self.assertTrue(task.end()["session_moved_on"])
        self.assert_kept(pid)

    def test_a_fork_of_a_step_does_not_share_the_connection(self):
        task = self.client.task(f'{BEGIN} await signal("go"); await db.query("commit"); 0', input=self.name)
        task.waiting("parked")
        fork = unique()
        self.client.call("/api/sessions", {"name": fork, "from": {"task": task.id, "step": self.client.call(task.path)["steps"]}})
        self.assert_lost(session=fork)
        task.signal("go", True)
        self.assertEqual((task.result(), rows(self.name)), (0, 1))


class Failures(ConnectionTest):
    def test_retries_do_not_repeat_a_write(self):
        task = self.client.task('await insert(newPool(input), input); throw new Error("late")', input=self.name, retries=2, backoff_ms=1)
        self.assertEqual((task.end()["status"], rows(self.name)), ("failed", 1))

    def test_retries_do_not_repeat_a_write_to_the_connection_of_a_session(self):
        self.result("const db = newPool(input); await pid(db)")
        code = 'await insert(db, input); throw new Error("late")'
        task = self.client.task(code, session=self.name, input=self.name, retries=2, backoff_ms=1)
        self.assertEqual((task.end()["status"], rows(self.name)), ("failed", 1))

    def test_a_rerun_needs_force_after_a_write(self):
        task = self.client.task('await insert(newPool(input), input); throw new Error("late")', input=self.name)
        self.assertTrue(task.end()["called_out"])
        status, reply = self.client.send(f"{task.path}/rerun", method="POST")
        self.assertEqual(status, 409, reply)


class Cancellation(ConnectionTest):
    def test_the_clean_up_can_use_an_idle_connection(self):
        task = self.client.task(f'{BEGIN} try {{ await signal("go") }} finally {{ await db.query("commit") }}', input=self.name)
        task.waiting("parked")
        self.client.call(f"{task.path}/cancel", method="POST")
        self.assertEqual((task.end()["status"], rows(self.name)), ("cancelled", 1))

    def cancel(self, code, **fields):
        """Cancels a task while it waits, and returns its warnings."""
        task = self.client.task(code, **{"input": self.name, **fields})
        task.waiting("parked")
        self.client.call(f"{task.path}/cancel", method="POST")
        self.assertEqual(task.end()["status"], "cancelled")
        return warnings_of(task.end())

    def test_only_the_clean_up_writes(self):
        for code in (
            f'{BEGIN} db.on("error", () => {{}}); try {{ await signal("go") }} catch {{ await db.query("commit") }}',
            'try { await signal("go") } catch { await insert(newPool(input), input) }',
            'let db; try { await signal("go") } catch {} finally { db = await newClient(input) } await insert(db, input)',
        ):
            with self.subTest(code):
                self.assertRegex(self.cancel(code), f"were not sent: .*{self.address}")
                self.assertEqual(rows(self.name), 0)

    def test_the_clean_up_can_use_a_driver_that_writes_in_reply_to_the_server(self):
        code = """import postgres from "postgres";
            const sql = postgres(process.env.DATABASE_URL);
            await sql`select 1`;
            try { await signal("go") } finally { await sql`insert into notes values (${input})` }"""
        self.assertNotIn("not sent", self.cancel(code))
        self.assertEqual(rows(self.name), 1)

    def test_only_the_clean_up_sends_web_socket_messages(self):
        code = """let socket;
            try { await signal("go") } catch {} finally {
              socket = new WebSocket(input);
              socket.onopen = () => socket.send("undo");
              await once(socket, "message");
            }
            socket.send("pay");
            await new Promise((done) => { socket.onclose = done; socket.onmessage = () => socket.close() });"""
        self.assertIn("were not sent: WebSocket", self.cancel(code, input=f"ws://{self.node.web_sockets['default'].address}"))

    def test_a_cancellation_interrupts_a_query_and_warns(self):
        code = 'const db = newPool(input); try { await db.query("select pg_sleep(3600)") } finally { await insert(db, input) }'
        task = self.client.task(code, input=self.name)
        wait_until("the query", lambda: backends(self.name, "wait_event = 'PgSleep'"))
        self.client.call(f"{task.path}/cancel", method="POST")
        self.assertEqual((task.end()["status"], rows(self.name)), ("cancelled", 1))
        self.assertRegex(warnings_of(task.end()), f"{IN_DOUBT}|{UNANSWERED}")

    def test_a_forced_cancellation_closes_the_connection(self):
        task = self.client.task(f'{BEGIN} await signal("go")', input=self.name)
        task.waiting("parked")
        self.client.call(f"{task.path}/cancel?force=true", method="POST")
        wait_closed(self.name)
        self.assertEqual(rows(self.name), 0)
