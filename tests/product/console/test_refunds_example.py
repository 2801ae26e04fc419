"""examples/refunds: the application and its node are killed while a refund waits, and the console approves it."""

import contextlib
import os
import re
import signal
import sys
from pathlib import Path

from playwright.sync_api import expect

from tests.harness.testbed import ROOT, Process

from .browser import ConsoleTest
from .deployment import TIMEOUT_SECS

RECEIPT = "Refunded 4200 cents for order 1041"


def only_child(pid: int) -> int:
    children: set[str] = set()
    for thread in Path(f"/proc/{pid}/task").iterdir():
        # The thread may have ended since it was listed.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            children.update((thread / "children").read_text().split())
    [child] = children
    return int(child)


def console_link(app: Process) -> re.Match[str]:
    return app.wait_until("the console link", lambda: re.search(r"(http://[^/\s]+)/ui\S+(?=\n)", app.log()))


class RefundsExampleTest(ConsoleTest):
    def test_refund_is_sent_once_after_a_crash(self) -> None:
        commands = self.system.directory / "refunds-bin"
        commands.mkdir()
        (commands / "mcp-v8").symlink_to(self.system.program)
        environment = {"PATH": f"{commands}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT / "sdk/python")}
        with Process(sys.executable, ROOT / "examples/refunds/app.py", environment=environment) as app:
            ledger = app.directory / "refunds-data/ledger.txt"
            console_link(app)
            self.assertIn("Using a scripted model", app.log())
            self.assertIn("Looking up the orders", app.log())
            watchdog = only_child(app.process.pid)
            os.kill(only_child(watchdog), signal.SIGKILL)
            app.restart()

            link = console_link(app)
            page = self.new_page(link[1])
            page.goto(link[0])
            page.get_by_role("navigation", name="Sections").get_by_role("link", name="Inbox").click()
            expect(page.locator(".request")).to_contain_text("4200")
            self.assertFalse(ledger.exists())
            self.click("Approve")

            self.assertEqual(app.process.wait(TIMEOUT_SECS), 0)
            self.assertIn(RECEIPT, app.log())
            self.assertNotIn("Looking up the orders", app.log())
            self.assertEqual(ledger.read_text(), f"{RECEIPT}\n")
