"""Tasks and keyed runs whose node is killed after a write. One crash interrupts the work of all tests."""

import unittest
from functools import cache
from types import SimpleNamespace

from .fixtures import (
    IN_DOUBT,
    LOST,
    OPAQUE,
    RULES,
    Gate,
    backends,
    rows,
    shared_node,
    unique,
    valkey,
    warnings_of,
    web_server,
    web_socket_server,
)

POOL = "const db = newPool(input.name, input.login); await pid(db);"
STEP = 'await fetch(input.step, { method: "POST" });'
INSERT = "await insert(db, input.name);"
GATE = 'await fetch(input.gate); "done"'
OPEN = """
    while (globalThis.socket?.readyState !== WebSocket.OPEN) {
      globalThis.socket = new WebSocket(input.socket);
      await Promise.race([once(socket, "open"), once(socket, "close")]);
    }
"""
# The timer lets a resumed task learn that its WebSocket has closed.
MESSAGE = f'await sleep(100); {OPEN} socket.send(input.name); await once(socket, "message");'
CLOSE = 'socket.close(); await once(socket, "close");'
SEND = f'{MESSAGE} await fetch(input.gate); {CLOSE} "done"'
REDIS = 'import Redis from "ioredis"; const redis = new Redis(process.env.REDIS_URL); await redis.ping();'
NOTICE = """
    const client = await db.connect();
    client.query("do $$ begin raise notice 'working'; perform pg_sleep(3600); end $$").catch(() => {});
    await once(client, "notice");
"""
PIPELINE = 'redis.pipeline().ping().blpop(input.name, 0).exec(); await once(redis.stream, "data");'
AFTER_STEP = POOL + STEP + INSERT + GATE
# For each case: the rule, the code that prepares its session if it has one, and the code that is interrupted.
TASKS = {
    **{rule: (rule, None, AFTER_STEP) for rule in RULES},
    "failed": ("default", None, AFTER_STEP),
    "cancelled": ("default", None, AFTER_STEP),
    "twice": ("default", None, POOL + STEP + INSERT + "await fetch(input.gate); await fetch(input.second_gate); 'done'"),
    "again twice": ("again", None, POOL + STEP + "await fetch(input.second_gate);" + INSERT + GATE),
    "no step": ("default", None, POOL + INSERT + GATE),
    "settled": ("default", None, POOL + INSERT + STEP + GATE),
    "unanswered": ("default", None, POOL + 'db.query("select pg_sleep(3600)").catch(() => {}); await sleep(100);' + STEP + GATE),
    "kept": ("default", POOL, INSERT + GATE),
    "notice": ("default", None, POOL + NOTICE + STEP + GATE),
    "pipeline": ("default", None, REDIS + PIPELINE + STEP + GATE),
    "opaque": ("default", None, OPAQUE + STEP + GATE),
    "settled pipeline": ("default", None, REDIS + "await redis.pipeline().ping().incr(input.name).exec();" + STEP + GATE),
    "redis": ("default", None, REDIS + STEP + "await redis.incr(input.name);" + GATE),
    **{f"WebSocket {rule}": (rule, None, OPEN + STEP + SEND) for rule in RULES},
    "WebSocket after the step": ("default", None, STEP + SEND),
    "WebSocket without a step": ("reject", None, SEND),
    "closed WebSocket": ("default", None, MESSAGE + CLOSE + GATE),
}
RUNS = {
    "stateless run": ("default", None, POOL + INSERT + GATE),
    "session run": ("default", "0", POOL + INSERT + GATE),
    "kept run": ("default", POOL, INSERT + GATE),
    "idle run": ("default", POOL, GATE),
    "safe run": ("safe", None, POOL + GATE),
}


def start(label, rule, setup, code):
    node = shared_node()
    case = SimpleNamespace(name=unique(), gate=Gate(), second_gate=Gate(), code=code, address=node.relays[rule].address)
    urls = {"gate": case.gate.url, "second_gate": case.second_gate.url, "step": f"{web_server().url}/{case.name}"}
    case.fields = {"input": {"name": case.name, "login": rule.upper(), "socket": f"ws://{node.web_sockets[rule].address}", **urls}}
    if setup:
        case.fields["session"] = case.name
        node.client.result(setup, **case.fields)
    if label == "again twice":
        case.second_gate.open()
    if label in TASKS:
        case.task = node.client.task(code, **case.fields)
    else:
        case.fields["idempotency_key"] = case.name
        node.client.start(code, **case.fields)
    case.gate.wait_reached()
    if label == "again twice":
        # The second attempt waits before it writes.
        case.second_gate.wait_reached()
        case.second_gate.is_open.clear()
    return case


@cache
def crash():
    node = shared_node()
    cases = {label: start(label, *definition) for label, definition in (TASKS | RUNS).items()}
    node.kill()
    for case in cases.values():
        case.gate.open()
    node.restart()
    return cases


def question(case):
    (asked,) = case.task.waiting("signals")
    assert asked["name"] == "outcome", asked
    return asked


def messages(case):
    return web_socket_server().log().split().count(case.name)


class CrashTest(unittest.TestCase):
    maxDiff = None

    def assert_unknown(self, case):
        task = case.task.end()
        self.assertEqual(task["report"]["error"]["code"], "outcome_unknown", task)
        self.assertNotEqual(task["status"], "succeeded")


class KeyedRuns(CrashTest):
    def retry(self, case, **options):
        client = shared_node().client
        return client.send("/api/exec", client.request(case.code, **case.fields), **options)

    def test_a_retry_never_repeats_a_write(self):
        for label in "stateless run", "session run", "kept run":
            with self.subTest(label):
                case = crash()[label]
                status, reply = self.retry(case)
                self.assertEqual((status, reply.get("code"), rows(case.name)), (409, "run_interrupted", 1), reply)
                self.assertIn(case.address, reply["detail"])

    def test_a_run_that_left_its_connection_alone_runs_again(self):
        _, reply = self.retry(crash()["idle run"])
        self.assertEqual(reply.get("result"), "done", reply)
        self.assertIn(LOST, warnings_of(reply))

    def test_a_run_with_a_safe_server_runs_again(self):
        _, reply = self.retry(crash()["safe run"])
        self.assertEqual(reply.get("result"), "done", reply)


class Tasks(CrashTest):
    def test_a_task_asks_before_it_repeats_a_write(self):
        for label in "default", "ask", "no step":
            with self.subTest(label):
                case = crash()[label]
                self.assertIn(case.address, question(case)["question"])
                self.assertEqual((rows(case.name), backends(case.name)), (1, []))
                case.task.signal("outcome", "again")
                self.assertEqual((case.task.result(), rows(case.name)), ("done", 2))
                self.assertEqual(len(web_server().requests_to(f"/{case.name}")), int(label != "no step"))

    def test_a_write_to_the_connection_of_a_session_asks(self):
        case = crash()["kept"]
        question(case)
        case.task.signal("outcome", "failed")
        self.assert_unknown(case)
        self.assertEqual(rows(case.name), 1)

    def test_an_increment_in_redis_asks(self):
        case = crash()["redis"]
        self.assertIn(f"127.0.0.1:{valkey().port}", question(case)["question"])
        self.assertEqual(valkey().query("get", case.name), "1")

    def test_the_answer_failed_ends_the_task(self):
        case = crash()["failed"]
        question(case)
        status, _ = case.task.client.send(f"{case.task.path}/signals/outcome", "perhaps")
        self.assertEqual(status, 400)
        case.task.signal("outcome", "failed")
        self.assert_unknown(case)
        self.assertEqual(rows(case.name), 1)

    def test_a_cancellation_during_the_question_runs_no_code(self):
        case = crash()["cancelled"]
        question(case)
        case.task.client.call(f"{case.task.path}/cancel", method="POST")
        self.assert_unknown(case)
        self.assertEqual(rows(case.name), 1)

    def test_the_rule_again_repeats_with_a_warning(self):
        case = crash()["again"]
        self.assertEqual((case.task.result(), rows(case.name)), ("done", 2))
        self.assertRegex(warnings_of(case.task.end()), f"{case.address}.*{IN_DOUBT}")

    def test_the_rule_reject_ends_the_task(self):
        case = crash()["reject"]
        self.assert_unknown(case)
        self.assertEqual(rows(case.name), 1)

    def test_a_safe_server_needs_no_question(self):
        case = crash()["safe"]
        self.assertEqual((case.task.result(), rows(case.name)), ("done", 2))
        self.assertNotIn(IN_DOUBT, warnings_of(case.task.end()))

    def test_a_later_step_settles_an_answered_write(self):
        case = crash()["settled"]
        self.assertEqual((case.task.result(), rows(case.name)), ("done", 1))
        self.assertNotIn(IN_DOUBT, warnings_of(case.task.end()))

    def test_a_later_step_does_not_settle_an_unanswered_write(self):
        case = crash()["unanswered"]
        self.assertIn(case.address, question(case)["question"])

    def test_input_does_not_settle_a_write_before_its_answer_ends(self):
        for label in "notice", "pipeline", "opaque":
            with self.subTest(label):
                self.assertIn(IN_DOUBT, question(crash()[label])["question"])

    def test_a_later_step_settles_an_answered_pipeline(self):
        case = crash()["settled pipeline"]
        self.assertEqual((case.task.result(), valkey().query("get", case.name)), ("done", "1"))


class WebSockets(CrashTest):
    def test_a_task_asks_before_it_repeats_a_message(self):
        for label in "WebSocket default", "WebSocket ask", "WebSocket after the step", "closed WebSocket":
            with self.subTest(label):
                case = crash()[label]
                question(case)
                self.assertEqual(messages(case), 1)
                case.task.signal("outcome", "again")
                self.assertEqual((case.task.result(), messages(case)), ("done", 2))

    def test_the_rule_again_repeats_messages_with_a_warning(self):
        case = crash()["WebSocket again"]
        self.assertEqual((case.task.result(), messages(case)), ("done", 2))
        self.assertIn(IN_DOUBT, warnings_of(case.task.end()))

    def test_the_rule_reject_ends_the_task(self):
        for label in "WebSocket reject", "WebSocket without a step":
            with self.subTest(label):
                case = crash()[label]
                self.assert_unknown(case)
                self.assertEqual(messages(case), 1)

    def test_a_safe_host_needs_no_warning(self):
        case = crash()["WebSocket safe"]
        self.assertEqual(case.task.result(), "done")
        self.assertNotIn(IN_DOUBT, warnings_of(case.task.end()))


class WithSecondCrash(CrashTest):
    @classmethod
    def setUpClass(cls):
        cls.answered, cls.unasked = cases = crash()["twice"], crash()["again twice"]
        cls.first_question = question(cls.answered)
        cls.answered.task.signal("outcome", "again")
        for case in cases:
            case.second_gate.wait_reached()
        shared_node().kill()
        for case in cases:
            case.second_gate.open()
        shared_node().restart()

    def test_an_answer_permits_one_repeat(self):
        task = self.answered.task
        question(self.answered)
        self.assertEqual(rows(self.answered.name), 2)
        # A client that sends its first answer again must not decide the second question.
        status, _ = task.client.send(f"{task.path}/signals/outcome?question={self.first_question['id']}", "again")
        self.assertEqual(status, 409)

    def test_the_warning_of_the_rule_again_survives_a_second_crash(self):
        task = self.unasked.task
        self.assertEqual((task.result(), rows(self.unasked.name)), ("done", 2))
        self.assertIn(IN_DOUBT, warnings_of(task.end()))
