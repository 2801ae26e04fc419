"""The workers of `uvicorn --workers 2` share the node of `mcp_v8.local(directory)`, as docs/libraries.md says."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor

import httpx

from tests.harness.testbed import ROOT, TIMEOUT_SECS

from .counterpart_case import VENV_BIN, CounterpartCase, Server

# A worker that blocks its event loop accepts no connection, so the request for /second reaches the other worker.
APPLICATION = """
import os, pathlib, time, mcp_v8
js = mcp_v8.local("data", binary=os.environ["PROGRAM"], verify_states=False)

async def application(scope, receive, send):
    assert scope["type"] == "http"
    pathlib.Path(scope["path"][1:]).touch()
    while not pathlib.Path("second").exists():
        time.sleep(0.05)
    count = js.session("visits").run("globalThis.count = (globalThis.count ?? 0) + 1").result
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": b"[%d, %d]" % (os.getpid(), count)})
"""


class UvicornTests(CounterpartCase):
    def visit_both_workers(self, server):
        """Returns the workers' process ids, and the counts that they read from one session."""
        for name in "first", "second":
            (self.directory / name).unlink(missing_ok=True)
        with ThreadPoolExecutor() as pool:
            first = pool.submit(httpx.get, f"{server.url}/first", timeout=TIMEOUT_SECS)
            server.wait_until("the first request", (self.directory / "first").exists)
            responses = httpx.get(f"{server.url}/second", timeout=TIMEOUT_SECS), first.result()
        return map(set, zip(*(response.raise_for_status().json() for response in responses), strict=True))

    def test_workers_share_a_session_through_a_kill_and_a_restart(self):
        self.write("web.py", APPLICATION)
        environment = {"PROGRAM": os.environ["PROGRAM"], "PYTHONPATH": str(ROOT / "sdk/python")}
        command = [VENV_BIN / "uvicorn", "--workers", "2", "web:application"]
        server = self.enterContext(Server(8000, *command, directory=self.directory, environment=environment))
        (killed, survivor), counts = self.visit_both_workers(server)
        self.assertEqual(counts, {1, 2})

        os.kill(killed, signal.SIGKILL)
        pids, counts = self.visit_both_workers(server)
        self.assertEqual((pids & {killed, survivor}, counts), ({survivor}, {3, 4}))

        self.assertEqual(server.stop(), 0)
        server.restart()
        _, counts = self.visit_both_workers(server)
        self.assertEqual(counts, {5, 6})
        self.assertEqual(server.stop(), 0)
