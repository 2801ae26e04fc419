"""Cancels tasks that wait, and compares the requests that they then send with those of native CPython."""

import json
import subprocess
import tempfile
from pathlib import Path
from textwrap import dedent, indent

from tests.harness.testbed import ROOT, Node

from . import fixtures
from .fixtures import PythonNode, PythonTest, services_config
from .references import native_programs

DEFINITIONS = """
import asyncio, time

async def approve(who):
    try:
        if not await signal(who):
            raise PermissionError(who)
    finally:
        await post(f"{who}-1")
        await post(f"{who}-2")

async def group(*names):
    async with asyncio.TaskGroup() as tasks:
        for name in names:
            tasks.create_task(approve(name))

async def pay_after(awaitable):
    await awaitable
    await post("pay")
"""
POST = """
import urllib.request

async def post(name):
    await asyncio.sleep(0.01)
    urllib.request.urlopen(f"{input}/{name}", b"x").close()
"""
NATIVE = """
import asyncio, json
sent = []

async def post(name):
    await asyncio.sleep(0.01)
    sent.append(name)

async def signal(name):
    await asyncio.Event().wait()

async def cancel_main():
    task = asyncio.create_task(main())
    await asyncio.sleep(0.1)
    task.cancel()
    await asyncio.wait([task])

asyncio.run(cancel_main())
print(json.dumps(sent))
"""
# Each is followed by a payment, inside a `try` whose `finally` block sends "undo".
NATIVE_WAITS = [
    "await group('a', 'b')",
    "async with asyncio.TaskGroup() as outer:\n    outer.create_task(pay_after(group('a')))\n    await approve('b')",
    "await asyncio.gather(asyncio.sleep(3600), approve('a'), return_exceptions=True)",
    "await asyncio.wait([asyncio.create_task(approve('a'))])",
    "await asyncio.wait([asyncio.create_task(approve(who)) for who in 'ab'], return_when=asyncio.FIRST_COMPLETED)",
    "await asyncio.wait_for(group('a'), 3600)",
    "await asyncio.shield(pay_after(group('a', 'b')))",
    "async for _ in asyncio.as_completed([approve('a')]): pass",
    "await asyncio.wait_for(asyncio.Queue().get(), 3600)",
    "first = asyncio.create_task(approve('a'))\nasyncio.create_task(pay_after(asyncio.wait([first])))\nawait asyncio.Queue().get()",
    "try:\n    await group('a')\nexcept asyncio.CancelledError:\n    await post('caught')\n    raise",
    "task = asyncio.create_task(approve('a'))\ntry:\n    await signal('go')\nfinally:\n    task.cancel()\n    await asyncio.wait([task])",
    "async with asyncio.timeout(3600):\n    await asyncio.gather(group('a'), group('b'), return_exceptions=True)",
    "await asyncio.sleep(0, asyncio.get_running_loop().call_later(3600, print))\nawait asyncio.Event().wait()",
    "lock = asyncio.Lock()\nasync def hold(who):\n    async with lock:\n        await approve(who)\n"
    "await asyncio.gather(hold('a'), pay_after(hold('b')), return_exceptions=True)",
    "while True:\n    try:\n        await group('a')\n    except Exception:\n        break",
]
# Natively, these would not compile, would block the loop, or would wait on.
OTHER_WAITS = [
    ("async def ask():\n    try:\n        signal('a')\n    finally:\n        await post('a-1')\n"
     "async with asyncio.TaskGroup() as tasks:\n    tasks.create_task(ask())", ["a-1"]),
    ("try:\n    time.sleep(3600)\nfinally:\n    await post('a-1')", ["a-1"]),
    ("asyncio.run(group('a'))", ["a-1", "a-2"]),
    ("await asyncio.gather(signal('a'), sleep('1d'), tools.shop.pay(invoice='x'), return_exceptions=True)", []),
    ("await asyncio.gather(approve('a'), asyncio.sleep(3600))", ["a-1", "a-2"]),
    ("other = asyncio.create_task(approve('a'))\ntry:\n    await asyncio.shield(other)\nfinally:\n    await other", ["a-1", "a-2"]),
    ("await asyncio.gather(asyncio.to_thread(time.sleep, 3600), approve('a'), return_exceptions=True)", ["a-1", "a-2"]),
    ("await asyncio.wait([signal('a'), sleep('1d')], return_when=asyncio.FIRST_COMPLETED)", []),
    ("asyncio.get_event_loop().run_until_complete(asyncio.gather(group('a'), return_exceptions=True))", ["a-1", "a-2"]),
    ("import subprocess, sys\nsubprocess.run([sys.executable, '-c', 'import time; time.sleep(3600)'])", []),
]  # fmt: skip


def main_of(wait):
    body = f"try:\n{indent(wait, '    ')}\n    await post('pay')\nfinally:\n    await post('undo')"
    return f"{DEFINITIONS}\nasync def main():\n{indent(body, '    ')}\n"


class Cancellation(PythonTest):
    def start(self, client, code, **fields):
        path = f"/{fixtures.unique()}"
        task = client.task(POST + code, input=self.web.url + path, **fields)
        task.waiting("parked")
        return task, path

    def cancel(self, task, path):
        """Returns the task's report, and the names of the requests that it has sent."""
        task.client.call(f"{task.path}/cancel", {})
        ended = task.end()
        self.assertEqual(ended["status"], "cancelled", ended)
        return ended["report"], sorted(request["path"].rpartition("/")[2] for request in self.web.requests_to(path))

    def assert_sends(self, code, expected):
        report, sent = self.cancel(*self.start(self.alice, code))
        self.assertEqual(sent, sorted(expected), report)
        self.assertEqual(report["error"]["name"], "CancelledError", report)
        causes = [warning.partition(",")[0] for warning in report.get("warnings", [])]
        self.assertEqual(causes, ["after the cancellation"] if sent else [], report)

    def test_requests_equal_those_of_cpython(self):
        for wait in NATIVE_WAITS:
            with self.subTest(wait):
                expected = json.loads(subprocess.check_output([native_programs() / "python", "-c", main_of(wait) + NATIVE]))
                self.assertNotIn("pay", expected)
                self.assert_sends(main_of(wait) + "await main()", expected)

    def test_blocking_calls_and_orphaned_waits(self):
        for wait, expected in OTHER_WAITS:
            with self.subTest(wait):
                self.assert_sends(main_of(wait) + "await main()", [*expected, "undo"])

    def test_a_cancelled_task_group_does_not_pay(self):
        self.assert_sends(main_of("await group('a')") + "asyncio.run(main())", ["a-1", "a-2", "undo"])

    def test_javascript_stops_at_open_approvals(self):
        code = """
            const post = (name) => fetch(`${input}/${name}`, { method: "POST" });
            try {
              await Promise.allSettled([tools.shop.pay({ invoice: "x" }), fetch(new URL("/approved", input), { method: "POST" })]);
              await post("pay");
            } finally {
              await post("undo");
            }
        """
        path = f"/{fixtures.unique()}"
        task = self.alice.task(code, language="javascript", input=self.web.url + path)
        task.waiting("approvals")
        self.assertEqual(self.cancel(task, path)[1], ["undo"])

    def test_heaps_of_an_older_release_do_not_pay(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        node = PythonNode(config=services_config(directory), is_prepared=False, directory=directory)
        subprocess.run([ROOT.parent / "shared/formats/released.py", "6", "mcp-v8", directory / "released"], check=True)
        approval = dedent("""
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(signal("finance"))
            await post("pay")
        """)
        with Node(directory / "released", "--python", "--config=config.toml", directory=directory, port=node.port) as old_node:
            absorbing = self.start(node.client, "import asyncio\n" + approval)
            cleaning = self.start(node.client, "import asyncio\ntry:\n    signal('go')\nfinally:\n    await post('undo')")
            node.client.result("1", language="javascript", session="old-engine")
            self.assertEqual(old_node.stop(), 0)
        with node:
            report, sent = self.cancel(*absorbing)
            self.assertEqual(sent, [])
            self.assertIn("were not sent: POST", str(report["warnings"]))
            self.assertEqual(self.cancel(*cleaning)[1], ["undo"])
            # This session loads the current glue into the older engine.
            task = self.start(node.client, main_of("await group('a')") + "await main()", session="old-engine")
            self.assertEqual(self.cancel(*task)[1], ["a-1", "a-2", "undo"])
