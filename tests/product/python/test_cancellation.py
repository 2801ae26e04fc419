"""Cancels tasks that wait, and compares the requests that they then send with those of native CPython."""

import json
import subprocess
import tempfile
import threading
from pathlib import Path
from textwrap import indent

from tests.harness.releases import released
from tests.harness.testbed import TIMEOUT_SECS, Node, wait_until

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
    "try:\n    await group('a')\nexcept asyncio.CancelledError:\n    await asyncio.sleep(0.01)\n    raise",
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
RESOURCES = """
import contextlib

def send(name):
    urllib.request.urlopen(f"{input}/{name}", b"x").close()

class Held:
    def __enter__(self):
        pass

    def __exit__(self, *error):
        send("undo")
        return True

@contextlib.asynccontextmanager
async def held():
    try:
        yield
    except BaseException:
        await post("undo")

async def pay_later():
    try:
        await signal("b")
    except BaseException:
        await post("pay")
"""
# Each sends "undo" from its clean-up, and is followed by a payment.
CAUGHT = [
    "try:\n    signal('a')\nexcept:\n    pass\nfinally:\n    send('undo')",
    "try:\n    await signal('a')\nexcept BaseException:\n    send('pay')\nfinally:\n    await asyncio.gather(post('undo'))",
    "try:\n    signal('a')\nexcept:\n    pass\nfinally:\n    asyncio.run(post('undo'))",
    "with Held():\n    time.sleep(3600)",
    "with Held():\n    with contextlib.suppress(BaseException):\n        signal('a')\n"
    "    with contextlib.suppress(OSError):\n        send('pay')",
    "library = {}\nsource = 'def run(first, last):\\n try: first()\\n finally: last()'\n"
    "import pathlib\npath = pathlib.Path('/tmp/site-packages/a.py')\npath.parent.mkdir()\npath.write_text(source)\n"
    "exec(compile(source, path, 'exec'), library)\n"
    "try:\n    library['run'](lambda: time.sleep(3600), lambda: send('undo'))\nexcept:\n    library['run'](list, lambda: send('pay'))",
    "library = {}\nsource = 'def run(jobs):\\n try: jobs.pop()()\\n finally: jobs and run(jobs)'\n"
    "import pathlib\npath = pathlib.Path('/tmp/site-packages/b.py')\npath.parent.mkdir()\npath.write_text(source)\n"
    "exec(compile(source, path, 'exec'), library)\n"
    "with Held():\n    library['run']([lambda: send('pay'), lambda: time.sleep(3600)])",
    "limit = asyncio.Semaphore()\nasync def job(call):\n    async with limit:\n        await call()\n"
    "async with held():\n    await asyncio.gather(job(lambda: signal('a')), job(lambda: post('pay')))",
    "async with held():\n    await signal('a')",
    "other = asyncio.create_task(pay_later())\ntry:\n    await signal('a')\nexcept:\n    pass\n"
    "finally:\n    other.cancel()\n    send('undo')\n    await asyncio.wait([other])",
]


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
        self.assertEqual(report.get("warnings", []), [], report)

    def assert_refuses_payment(self, code):
        report, sent = self.cancel(*self.start(self.alice, f"{DEFINITIONS}{RESOURCES}{code}\nsend('pay')"))
        self.assertEqual(sent, ["undo"], report)
        self.assertRegex(str(report["warnings"]), "were not sent: POST [^ ]*/pay")

    def test_a_bare_except_does_not_pay(self):
        self.assert_refuses_payment(CAUGHT[0])

    def test_only_the_clean_up_sends_requests(self):
        for code in CAUGHT[1:]:
            with self.subTest(code):
                self.assert_refuses_payment(code)

    def test_only_the_clean_up_writes_to_mounts_and_runs_commands(self):
        effects = {
            "WRITE /mnt/data": "pathlib.Path(f'/mnt/data/{prefix}-{name}').write_text('x'); print(name)",
            "command": "subprocess.run(['/bin/echo', name], check=True)",
        }
        for named, effect in effects.items():
            with self.subTest(named):
                code = f"import asyncio, pathlib, subprocess\nprefix = {self.session!r}\ndef act(name):\n    {effect}\n"
                code += "try:\n    signal('a')\nexcept:\n    act('pay')\nfinally:\n    act('undo')"
                report, _ = self.cancel(*self.start(self.alice, code))
                self.assertEqual(report["output"], "undo\n", report)
                self.assertIn(f"were not sent: {named}", str(report["warnings"]))
        self.assertEqual([path.name for path in self.node.mount.glob(f"{self.session}-*")], [f"{self.session}-undo"])

    def test_a_running_command_is_killed(self):
        def is_running():
            return self.session in subprocess.check_output(["ps", "-eww", "-o", "args"], text=True)

        command = f"sleep 3600; echo {self.session}"
        code = f"import subprocess\nsleep(1)\ntry:\n    subprocess.run({command!r}, shell=True)\n"
        code += "finally:\n    subprocess.run(['/bin/echo', 'undo'])"
        task = self.alice.task(code)
        wait_until("the command", is_running)
        report, _ = self.cancel(task, f"/{self.session}")
        self.assertEqual(report["output"], "undo\n", report)
        self.assertIn("a running command", str(report["warnings"]))
        wait_until("the command to end", lambda: not is_running())

    def test_a_response_that_leads_into_finally_is_followed_by_the_clean_up(self):
        programs = {
            "javascript": 'const post = (name) => fetch(`${input}/${name}`, { method: "POST" });'
            'try { await post("held") } finally { await post("first"); await post("undo") } await post("pay")',
            "python": f"{POST}{RESOURCES}try:\n    send('held')\nfinally:\n    send('first')\n    send('undo')\nsend('pay')",
        }
        for language, code in programs.items():
            with self.subTest(language):
                path, has_arrived, is_released = f"/{fixtures.unique()}", threading.Event(), threading.Event()

                def hold(_request, has_arrived=has_arrived, is_released=is_released):
                    has_arrived.set()
                    is_released.wait(TIMEOUT_SECS)
                    return 200, {}, b""

                self.web.routes[f"{path}/held"] = hold
                task = self.alice.task(code, language=language, input=self.web.url + path)
                self.assertTrue(has_arrived.wait(TIMEOUT_SECS))
                self.alice.call(f"{task.path}/cancel", {})
                is_released.set()
                self.assertEqual(task.end()["status"], "cancelled")
                sent = [request["path"].rpartition("/")[2] for request in self.web.requests_to(path)]
                self.assertEqual(sent, ["held", "first", "undo"], task.end())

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

    def test_heaps_of_an_older_release_have_no_side_effects(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        node = PythonNode(config=services_config(directory), is_prepared=False, directory=directory)
        with Node(released(7, directory), "--python", "--config=config.toml", directory=directory, port=node.port) as old_node:
            waiting = self.start(node.client, main_of("await group('a')") + "await main()")
            node.client.result("1", language="javascript", session="old-engine")
            self.assertEqual(old_node.stop(), 0)
        with node:
            # This session loads the current glue into the older engine.
            started = self.start(node.client, main_of("await group('a')") + "await main()", session="old-engine")
            for task in waiting, started:
                report, sent = self.cancel(*task)
                self.assertEqual(sent, [])
                self.assertRegex(str(report["warnings"]), "were not sent: POST .*/a-1")
