"""Tool calls, sleeps and signals from synchronous and asynchronous Python."""

import json
from textwrap import dedent

from tests.harness.testbed import wait_until

from . import fixtures

# Each program evaluates to the result of its one CALL.
CALL_FORMS = [
    "CALL",
    "await CALL",
    "json.loads(json.dumps(CALL))",
    "list(map(lambda _: CALL, [0]))[0]",
    "eval('CALL')",
    "pending = CALL\nawait pending",
    "pending, other = CALL, 1\nawait pending",
    "value = CALL\ncopy = dict(value)\nvalue = asyncio.sleep(0)\nawait value\ncopy",
    "(await asyncio.gather(CALL, sleep(0)))[0]",
    "(await asyncio.gather(*(CALL for _ in [0])))[0]",
    "from asyncio import gather as both\ncalls = [CALL for _ in [0]]\ncalls = await both(*calls)\ncalls[0]",
    "calls = []\nfor _ in [0]:\n    calls.append(CALL)\n[await call for call in calls][0]",
    "calls = {'é': CALL}\n(await asyncio.gather(*calls.values()))[0]",
    "for call in asyncio.as_completed([CALL]):\n    value = await call\nvalue",
    "(await asyncio.wait([CALL]))[0].pop().result()",
    "await asyncio.wait_for(CALL, 3600)",
    "asyncio.run(CALL)",
    "async with asyncio.TaskGroup() as group:\n    task = group.create_task(CALL)\ntask.result()",
    "def get():\n    return CALL\n(await asyncio.gather(get()))[0]",
    "async def get():\n    return CALL\nasyncio.run(get())",
    "async def echo(value):\n    return value\n(await asyncio.gather(echo(CALL)))[0]",
    "value = CALL\nawait asyncio.gather(*[asyncio.sleep(0) for key in value])\nvalue",
    "async def limited(call):\n    async with asyncio.Semaphore():\n        return await call\nawait limited(CALL)",
    "calls = {1: CALL}\n{key: await call for key, call in calls.items()}[1]",
    "if json:\n    pending = CALL\nelse:\n    pending = sleep(0)\nawait pending",
    "state = {}\nstate['value'] = CALL\nstate['job'] = sleep(0)\nawait state['job']\nstate['value']",
    "state = {'value': CALL, 'job': sleep(0)}\nawait state['job']\nstate['value']",
    "state = [CALL, sleep(0)]\nawait state[-1]\nstate[0]",
    "await asyncio.to_thread(lambda: CALL)",
]


class ToolTest(fixtures.PythonTest):
    def sent(self, marker):
        return sum(json.dumps(marker) in line for line in self.node.tool_calls())


class Calls(ToolTest):
    def test_each_form_sends_one_call_and_gives_a_plain_value(self):
        for form in CALL_FORMS:
            with self.subTest(form):
                marker = fixtures.unique()
                code = "import asyncio, json\n" + form.replace("CALL", f'tools.shop.read_item(item_id="{marker}")')
                reply = self.alice.run(code)
                self.assertEqual((reply.get("result"), reply.get("warnings", [])), ({"done": "read_item"}, []), reply)
                self.assertEqual(self.sent(marker), 1)

    def test_a_call_that_is_never_awaited_is_sent(self):
        for form in "tools.shop.delete_item(ITEM, {'wait': False})", "asyncio.create_task(tools.shop.delete_item(ITEM))":
            with self.subTest(form):
                marker = fixtures.unique()
                self.alice.result(f"import asyncio\nITEM = {{'item_id': '{marker}'}}\n{form}\n1")
                self.assertEqual(self.sent(marker), 1)

    def test_values(self):
        code = """
            import numpy
            def reply(*content, options=None, **fields):
                items = [{"type": "text", "text": item} if isinstance(item, str) else item for item in content]
                return tools["shop.reply"]({"result": {"content": items, **fields}}, options)
            assert tools.shop.get_sum({"first": 2**62}, second=numpy.int64(1)) == 2**62 + 1
            assert reply(structuredContent={"id": 2**70 + 1}) == {"id": 2**70 + 1}
            assert reply() is None and await reply("null") is None and await reply("true") is True
            assert [reply("12e45"), reply("NaN"), reply("a", "1"), reply("1", "2")] == ["12e45", "NaN", "a\\n1", [1, 2]]
            assert reply("3.10", options={"raw": True}) == "3.10"
            image = reply({"type": "image", "data": "AP8=", "mimeType": "image/png"})
            assert (image, image.name, image.mime_type) == (b"\\0\\xff", "image-1.png", "image/png")
            assert reply({"type": "resource", "resource": {"uri": "file:///a.txt", "text": "é"}}) == "é".encode()
            assert "shop.pay" in list_tools() and "get_sum" in tools.shop and "other" not in tools.shop and dir(tools) == ["shop"]
            assert search_tools("invoice", limit=1)[0]["name"] == "shop.pay" and "second" in describe_tool("shop.get_sum")
            tools.mcp__shop__get_sum(first=1, second=2)["content"]
        """
        self.assertEqual(self.alice.result(dedent(code)), [{"type": "text", "text": "3"}])

    def test_errors(self):
        code = """
            def failure(tool, *args, **keywords):
                try:
                    tool(*args, **keywords)
                except Exception as error:
                    return error
            failed = failure(tools.shop.reply, result={"isError": True, "content": [{"type": "text", "text": "sold out"}]})
            assert (type(failed), str(failed), failed.tool) == (ToolError, "shop.reply: sold out", "shop.reply")
            assert failed.result["isError"] and "await it" in str(failure(bool, sleep(0, wait=False)))
            errors = [failed, failure(tools.shop.other), failure(tools.shop.get_sum, frist=1), failure(tools.shop.pay, invoice="1"),
                      failure(tools.shop.hang, {}, {"timeout": 0.1}), failure(tools.shop.hang, 1), failure(tools.shop.hang, {}, {"x": 1}),
                      failure(tools.shop.hang, value=float("nan")), failure(sleep, "soon"), failure(sleep, "3d"), failure(signal, "go")]
            [getattr(error, "code", type(error).__name__) for error in errors]
        """
        codes = ["tool_error", "tool_not_found", "invalid_arguments", "approval_required", "call_timeout"]
        self.assertEqual(self.alice.result(dedent(code)), [*codes, "TypeError", "TypeError", *["ValueError"] * 3, "TypeError"])
        error = self.alice.error("\ntools.shop.hang()", allow_tools=[])
        self.assertEqual((error["name"], error["line"]), ("ToolError", 2))

    def test_javascript_globals_do_not_interfere(self):
        self.alice.result("1", session=self.session)
        self.alice.result("globalThis.tools = globalThis.sleep = 0", session=self.session, language="javascript")
        self.assertEqual(self.alice.result("sleep(0); tools.shop.get_sum(first=1, second=2)", session=self.session), 3)

    def test_a_timeout_cancels_a_sleep_beyond_the_run_timeout(self):
        self.assertEqual(self.alice.error("import asyncio\nawait asyncio.wait_for(asyncio.sleep(86400), 0.05)")["name"], "TimeoutError")


class Tasks(ToolTest):
    def test_approvals_inside_synchronous_code(self):
        code = f"""
            def pay(suffix):
                try:
                    return tools.shop.pay(invoice="{self.session}" + suffix)
                except ToolError as error:
                    return [error.code, "too much" in str(error)]
            list(map(pay, "ab"))
        """
        task = self.alice.task(dedent(code))
        first = task.decide(self.admin)
        wait_until("the second approval", lambda: task.waiting("approvals")[0]["approval_id"] != first["approval_id"])
        task.decide(self.admin, approve=False, reason="too much")
        self.assertEqual(task.result(), [{"done": "pay"}, ["approval_denied", True]])
        self.assertEqual([self.sent(self.session + suffix) for suffix in "ab"], [1, 0])

    def test_client_tools_run_concurrently(self):
        code = """
            import asyncio
            async def blocking(n):
                return tools.echo(n=n)
            await asyncio.gather(tools.echo(n=None), blocking("12"), blocking([1]))
        """
        task = self.alice.task(dedent(code), tools=[{"name": "echo"}])
        wait_until("three open calls", lambda: len(task.waiting("client_calls")) == 3)
        for call in self.alice.call(f"{task.path}/calls/claim", {"claim": self.session, "limit": 3})["calls"]:
            self.alice.call(f"{task.path}/calls/{call['call_id']}/result", {"claim": self.session, "result": call["arguments"]["n"]})
        self.assertEqual(task.result(), [None, "12", [1]])

    def test_signals(self):
        code = """
            import asyncio, signal, time, unittest
            raises = unittest.TestCase().assertRaises
            started = time.monotonic()
            raises(TimeoutError, signal, "go", timeout=0.05)
            with raises(TimeoutError):
                await asyncio.wait_for(signal("go"), 0.6)
            assert time.monotonic() - started >= 0.6
            [int(signal.SIGINT), signal("go", question="Really?", schema={"type": "object"}), repr(await signal("more"))]
        """
        task = self.alice.task(dedent(code))
        wait_until("the question", lambda: "Really?" in json.dumps(task.waiting("signals")))
        task.signal("go", {"ok": None})
        task.signal("more", [2**53 + 1, 1.0])
        self.assertEqual(task.result(), [2, {"ok": None}, "[9007199254740993, 1.0]"])

    def test_large_integers_in_the_input_stay_integers(self):
        numbers = [2**53 + 1, -(2**63) - 1, 10**30 + 1]
        self.assertEqual(self.alice.result("repr(input)", input=numbers), repr(numbers))
        self.assertEqual(self.alice.task("repr(input)", input=numbers).result(), repr(numbers))

    def test_waits_park_and_cancellation_runs_finally(self):
        waits = ["time.sleep(86400)", "await asyncio.sleep(90 * 86400)", "sleep('3d')", "signal('go')", "tools.shop.pay(invoice='x')"]
        for wait in waits:
            with self.subTest(wait):
                marker = fixtures.unique()
                code = f"""
                    import asyncio, time
                    try:
                        {wait}
                    except Exception:
                        tools.shop.delete_item(item_id="{marker}")
                    finally:
                        tools.shop.delete_item(item_id="{marker}")
                """
                task = self.alice.task(dedent(code))
                task.waiting("parked")
                self.alice.call(f"{task.path}/cancel", {})
                self.assertEqual(task.end()["status"], "cancelled")
                self.assertEqual(self.sent(marker), 1)
