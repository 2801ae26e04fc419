"""Input that is not the end of an answer, and input for a parked task."""

from tests.harness.testbed import wait_until

from .fixtures import OPAQUE, UNANSWERED, ConnectionTest, backends, postgres, rows, valkey, warnings_of

# The notice precedes the insert by this many seconds.
NOTICE = """`do $$ begin raise notice 'working'; perform pg_sleep({secs}); insert into notes values ('${{input}}'); end $$`"""


class Notices(ConnectionTest):
    def test_a_task_waits_for_the_answer_after_a_notice(self) -> None:
        query = f'db.query({NOTICE.format(secs=2)}).then(() => "answer")'
        task = self.client.task(f'const db = await newClient(input); await Promise.race([{query}, sleep("1h")])', input=self.name)
        self.assertEqual((task.result(), rows(self.name)), ("answer", 1))
        self.assertNotIn(self.address, warnings_of(task.end()))

    def test_code_without_a_top_level_await_waits_too(self) -> None:
        code = f"newClient(input).then((db) => db.query({NOTICE.format(secs=2)})).then(() => console.log('inserted')); 0"
        reply = self.execute(code, session=None)
        self.assertEqual((reply["output"], warnings_of(reply)), ("inserted\n", ""))

    def test_a_run_that_ends_after_a_notice_warns(self) -> None:
        code = f'const db = await newClient(input); db.query({NOTICE.format(secs=3600)}); await once(db, "notice"); 0'
        self.assertIn(UNANSWERED, warnings_of(self.execute(code, session=None)))

    def test_a_cancellation_interrupts_a_query_after_a_notice(self) -> None:
        task = self.client.task(f"await newPool(input).query({NOTICE.format(secs=3600)})", input=self.name)
        wait_until("the query", lambda: backends(self.name, "wait_event = 'PgSleep'"))
        self.client.call(f"{task.path}/cancel", method="POST")
        self.assertEqual(task.end()["status"], "cancelled")
        self.assertRegex(warnings_of(task.end()), "before its last write was answered")

    def test_each_command_of_a_pipeline_needs_its_reply(self) -> None:
        code = """
            import Redis from "ioredis";
            const redis = new Redis(process.env.REDIS_URL);
            await redis.ping();
            redis.pipeline().ping().blpop(input, 0).exec(); 0"""
        self.assertIn(UNANSWERED, warnings_of(self.execute(code, session=None)))

    def test_a_copy_is_answered(self) -> None:
        code = """
            import postgres from "postgres";
            const sql = postgres(process.env.DATABASE_URL), copy = await sql`copy notes from stdin`.writable();
            copy.end(`${input}\\n`);
            await once(copy, "finish"); 0"""
        self.assertEqual((self.result(code, session=None), rows(self.name)), (0, 1))


class Wakes(ConnectionTest):
    def test_input_of_another_protocol_wakes_a_task(self) -> None:
        task = self.client.task(f'{OPAQUE} `${{await Promise.race([once(opaque, "data"), sleep("1h")])}}`', input=self.name)
        task.waiting("parked")
        valkey().query("rpush", self.name, "item")
        self.assertIn("item", task.result())
        self.assertNotIn(str(valkey().port), warnings_of(task.end()))

    def test_a_task_that_still_has_its_connection_is_not_asked(self) -> None:
        task = self.client.task(f'{OPAQUE} await signal("go")', input=self.name)
        task.waiting("parked")
        task.signal("go", "resumed")
        self.assertEqual(task.result(), "resumed")

    def test_a_connection_that_breaks_during_the_wait_is_in_doubt(self) -> None:
        task = self.client.task(f'{OPAQUE} await signal("go")'.replace("PING", f"CLIENT SETNAME {self.name}"), input=self.name)
        task.waiting("parked")
        (client,) = [line for line in valkey().query("client", "list").splitlines() if f"name={self.name}" in line]
        valkey().query("client", "kill", "id", client.split()[0].removeprefix("id="))
        wait_until("the question", lambda: "outcome" in [asked["name"] for asked in task.waiting("signals")], interval_secs=0.2)

    def test_a_notification_wakes_a_task(self) -> None:
        code = """
            const db = await newClient(input);
            await db.query(`listen ${input}`);
            (await Promise.race([once(db, "notification"), sleep("1h")]))[0].payload"""
        task = self.client.task(code, input=self.name)
        task.waiting("parked")
        postgres().query(f"notify {self.name}, 'news'")
        self.assertEqual(task.result(), "news")
