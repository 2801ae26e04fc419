"""Client calls of tasks."""

import uuid
from concurrent.futures import ThreadPoolExecutor

from tests.harness.testbed import wait_until

from .cluster import ClusterTest, Task

PAY = {"name": "pay", "input_schema": {"type": "object", "properties": {"n": {"type": "integer"}}}}
SHORT_LEASE_MS = 1000


class TaskTests(ClusterTest):
    def test_a_parked_task_is_served_only_by_its_owner(self) -> None:
        task = self.task("[await tools.pay({n: 'x'}).catch(error => error.code), (await tools.pay({text: 'x'.repeat(1e6)})).length]", PAY)
        task.waiting("parked")
        self.assertEqual([call["state"] for call in task.waiting("client_calls")], ["open"])
        claim = f"{task.path}/calls/claim"
        for client, status in (self.cluster.bob, 404), (self.cluster.admin, 403):
            self.assertEqual(client.send(claim, {"claim": "foreign"})[0], status)
        for field, value in ("claim", ""), ("limit", 0), ("lease_ms", 1):
            self.assertEqual(task.client.send(claim, {"claim": "invalid", field: value})[1]["field"], field)
        self.assertEqual(task.client.call(claim, {"claim": "filtered", "tools": ["other"]})["calls"], [])
        [call] = task.claim()
        self.assertEqual(task.claim(claim=call["claim"]), [call])
        self.assertEqual(task.claimable(), [])
        self.assertFalse(task.answer({**call, "claim": "another"}, result=""))
        self.assertTrue(task.answer(call, result=call["arguments"]["text"] * 2))
        self.assertFalse(task.answer(call, result=""))
        self.assertEqual(task.result(), ["invalid_arguments", 2_000_000])

    def test_a_client_with_a_validator_checks_the_arguments(self) -> None:
        schema = {"type": "object", "properties": {"amount": {"type": "integer"}}, "x-client-validates": True}
        tools = [{"name": "pay", "input_schema": schema}, {"name": "wire", "input_schema": schema, "needs_approval": True}]
        code = """const why = call => call.catch(error => error.code + ' ' + error.message.split(': ').slice(1, 3).join().split('\\n')[0]);
            [await why(tools.pay({amount: 'x'})), await why(tools.pay({amuont: 1})), await why(tools.wire({amount: 'x'}))]"""
        rejection = {"error": "not a number", "invalid_arguments": True}
        task = self.task(code, *tools)
        [call] = task.claim()
        self.assertTrue(task.answer(call, **rejection))
        rejected, misspelled, unapproved = task.result()
        self.assertEqual(rejected, "invalid_arguments invalid arguments,not a number")
        self.assertIn("did you mean 'amount'", misspelled)
        self.assertIn("invalid arguments, so nothing was sent", unapproved)
        for _ in self.cluster.ports:
            end = self.cluster.alice.run({"code": code, "tools": tools}, lambda _: rejection)[-1][1]
            self.assertEqual(end["result"][:2], [rejected, misspelled])

    def test_calls_count_towards_the_quota(self) -> None:
        bob = self.cluster.bob
        request = {"code": "await tools.pay({}).catch(error => error.code)", "tools": [PAY]}
        self.assertEqual(Task(bob, bob.call("/api/tasks", request)).result(), "calls_limit")
        self.assertEqual(bob.run(request, self.fail)[-1][1]["result"], "calls_limit")

    def test_competing_clients_get_each_call_once(self) -> None:
        task = self.task("await Promise.all(Array.from({length: 150}, (_, n) => tools.pay({n})))", PAY)
        served = []

        def serve(_: int) -> None:
            while True:
                request = {"claim": uuid.uuid4().hex, "limit": 20, "wait_ms": 30_000, "lease_ms": 600_000}
                reply = task.client.call(f"{task.path}/calls/claim", request)
                if reply["finished"]:
                    return
                for call in reply["calls"]:
                    served.append(call["arguments"]["n"])
                    task.answer({**call, **request}, result=-call["arguments"]["n"])

        with ThreadPoolExecutor() as pool:
            list(pool.map(serve, range(3)))
        self.assertEqual(sorted(served), list(range(150)))
        self.assertEqual(task.result(), [-n for n in range(150)])

    def test_expired_claims_wait_for_decisions(self) -> None:
        task = self.task("await Promise.all([0, 1, 2, 3, 4].map(n => tools.pay({n}).catch(error => error.code)))", PAY)
        calls = task.claim(limit=5, lease_ms=SHORT_LEASE_MS)
        questions = task.waiting("signals", 5)
        self.assertIn('tool pay {"n":0}', questions[0]["question"])
        self.assertEqual(task.claimable(), [])
        task.decide(questions[0], "again")
        task.decide(questions[1], "failed")
        task.decide(questions[2], {"status": 200, "body": "123"})
        self.assertTrue(task.answer(calls[3], result="late"))
        [repeated] = task.claim()
        self.assertEqual((repeated["call_id"], repeated["attempt"]), (calls[0]["call_id"], 2))
        self.assertFalse(task.answer(calls[0], result="stale"))
        task.waiting("client_calls", 2)
        renewed = task.client.call(f"{task.path}/calls/renew", {"claim": calls[4]["claim"], "lease_ms": 600_000})
        self.assertEqual(renewed["call_ids"], [calls[4]["call_id"]])
        task.answer(repeated, result="repeated")
        task.answer(calls[4], result="renewed")
        self.assertEqual(task.result(), ["repeated", "outcome_unknown", "123", "late", "renewed"])

    def test_a_retry_of_a_call_in_doubt_is_not_offered(self) -> None:
        task = self.task("await tools.pay({}).catch(() => tools.pay({})).catch(error => error.message)", PAY)
        task.claim(lease_ms=SHORT_LEASE_MS)
        task.decide(task.waiting("signals")[0], "failed")
        self.assertIn("nothing was sent: an identical tool pay", task.result())

    def test_a_running_program_stops_for_a_call_in_doubt(self) -> None:
        task = self.task("const timer = setInterval(() => {}, 100); await tools.pay({}).finally(() => clearInterval(timer))", PAY)
        task.claim(lease_ms=SHORT_LEASE_MS)
        task.decide(task.waiting("signals")[0], {"status": 200, "body": 1})
        self.assertEqual(task.result(), 1)

    def test_a_safe_call_is_repeated_without_a_question(self) -> None:
        task = self.task("await tools.read({})", {"name": "read", "safe": True})
        task.claim(lease_ms=SHORT_LEASE_MS)
        [call] = task.claim()
        task.answer(call, result=call["attempt"])
        self.assertEqual(task.result(), 2)

    def test_each_attempt_needs_an_approval(self) -> None:
        code = "[await tools.pay({}).catch(error => error.code), await tools.refund({n: 1})]"
        task = self.task(code, {**PAY, "needs_approval": True}, {"name": "refund", "safe": True})

        def decide(tool: str, approve: bool) -> None:
            [approval] = task.waiting("approvals")
            self.assertEqual((approval["tool"], task.claimable()), (tool, []))
            self.cluster.admin.call(f"{task.path}/approvals/{approval['approval_id']}", {"approve": approve})

        decide("client.pay", False)
        decide("client.refund", True)
        task.claim(lease_ms=SHORT_LEASE_MS)
        decide("client.refund", True)
        [call] = task.claim()
        task.answer(call, result=call["attempt"])
        self.assertEqual(task.result(), ["approval_denied", 2])

    def test_cancelling_awaits_claimed_calls_and_withdraws_the_others(self) -> None:
        code = """const settled = await Promise.allSettled([tools.pay({n: 1}), tools.pay({n: 2})]);
            try { await tools.pay({n: 3}) }
            finally { await tools.pay({undo: settled.map(({value, reason}) => value ?? reason.name)}) }"""
        task = self.task(code, PAY)
        [call] = task.claim()
        task.client.call(f"{task.path}/cancel", {})
        self.assertEqual(task.claimable(), [])
        self.assertTrue(task.answer(call, result="paid"))
        [cleanup] = task.claim()
        self.assertEqual(cleanup["arguments"], {"undo": ["paid", "AbortError"]})
        task.answer(cleanup)
        self.assertEqual(task.end()["status"], "cancelled")
        self.assertRegex(str(task.end()["report"]["warnings"]), "were not sent: tool .*pay")

    def test_an_aborted_call_is_withdrawn(self) -> None:
        task = self.task("await tools.pay({}, {signal: AbortSignal.timeout(100)}).catch(() => {}); await signal('end')", PAY)
        task.waiting("signals")
        self.assertEqual(task.claimable(), [])

    def test_a_resumed_step_offers_its_own_call(self) -> None:
        task = self.task("await tools.pay({n: 1})", PAY)
        [call] = task.claim()
        fork = Task(task.client, task.client.call(f"{task.path}/steps/1/resume", {}))
        fork.answer(fork.claim()[0], result="fork")
        task.answer(call, result="original")
        self.assertEqual([task.result(), fork.result()], ["original", "fork"])

    def test_the_event_stream_shows_calls_and_output(self) -> None:
        task = self.task("console.log(await tools.pay({})); await signal('end')", PAY)
        with task.client.stream(f"{task.path}/events") as events:
            wait_until("the call", lambda: next(events)[1].get("waiting", {}).get("client_calls"))
            task.answer(task.claim()[0], result="receipt")
            wait_until("the output", lambda: next(events)[1].get("data") == "receipt\n")
