"""The task views and the inbox."""

import json
import re

from browser import MARKUP, PHONE, PNG_1_BY_1, ConsoleTest
from harness import wait_until
from playwright.sync_api import expect


class TaskTest(ConsoleTest):
    def test_approvals_on_a_phone(self) -> None:
        call = f"fetch('http://{self.system.service_host}/', {{ method: 'POST', body }}).then(it => it.status, error => error.message)"
        task = self.create_task(f"await Promise.all(['{MARKUP}', 'unwanted'].map(body => {call}))")
        wait_until("two approvals", lambda: len(self.system.api("root", "GET /api/approvals")["approvals"]) == 2)
        page = self.open("alice", f"tasks/{task}")
        self.sees("must decide this")
        expect(page.get_by_role("button", name="Approve")).to_have_count(0)

        page = self.open("root", "", viewport=PHONE)
        expect(page).to_have_url(re.compile("#/inbox$"))
        self.sees_as_text(".request .tree")
        self.check_accessibility()
        self.click("Approve", page.locator(".request").filter(has_text=MARKUP))
        self.click("Deny…", page.locator(".request").filter(has_text="unwanted"))
        page.get_by_label("Reason").fill("not today")
        self.confirm("Deny")
        self.sees("Nothing is waiting for you")
        approved, denied = self.result_of(task)
        self.assertEqual((approved, self.system.bodies), (204, [MARKUP]))
        self.assertIn("not today", denied)

    def test_calls_in_doubt(self) -> None:
        def start_call(host, body):
            call = f"fetch('http://{host}/lossy', {{ method: 'POST', body: '{body}' }})"
            task = self.create_task(f"await {call}.then(async it => [it.status, await it.text()], error => error.cause.code)")
            return task, page.locator(".request").filter(has=page.locator(f"a[href$='{task}']"))

        page = self.open("root", "inbox", viewport=PHONE)
        choices = {"Send again": ([204, ""], 2), "Treat as failed": ("outcome_unknown", 1), "Enter the response…": ([201, "paid"], 1)}
        # A call that needed approval is resolved by an approval, and any other call by a signal.
        hosts = (self.system.open_host, self.system.service_host)
        calls = {(host, choice): start_call(host, host + choice) for host in hosts for choice in choices}
        for choice in choices:
            self.click("Approve", calls[self.system.service_host, choice][1])
        wait_until("all calls to be in flight", lambda: len(self.system.bodies) == len(calls))
        self.system.kill_and_restart_nodes()
        expect(page.get_by_text("Call in doubt")).to_have_count(len(calls))
        self.check_accessibility()
        for (host, choice), (task, card) in calls.items():
            expect(card).to_contain_text(host)
            self.click(choice, card)
            if choice == "Enter the response…":
                page.get_by_label("Status").fill("201")
                page.get_by_label("Body").fill("paid")
                self.confirm("Continue the task")
            expect(card).to_have_count(0)
            self.assertEqual((self.result_of(task), self.system.bodies.count(host + choice)), choices[choice], host)
        self.sees("Nothing is waiting for you")

    def test_task_result_as_picture(self) -> None:
        task = self.create_task(f"await sleep(10); Buffer.from('{PNG_1_BY_1}', 'base64')")
        page = self.open("alice", f"tasks/{task}")
        expect(page.locator("img.picture")).to_have_js_property("naturalWidth", 1)

    def test_questions_and_steps(self) -> None:
        properties = {"amount": {"type": "integer"}, "speed": {"enum": ["slow", "fast"]}, "note": {"type": "string", "pattern": "^ok"}}
        options = {"question": MARKUP, "schema": {"type": "object", "required": ["amount", "speed"], "properties": properties}}
        task = self.create_task(f"console.log('{MARKUP}'); await signal('order', {json.dumps(options)})")
        page = self.open("alice", "inbox")
        self.sees_as_text(".request h2")
        page.get_by_label("Amount").fill("3")
        page.get_by_label("Speed").select_option(label="fast")
        page.get_by_label("Note").fill("wrong")
        self.click("Send answer")
        expect(page.get_by_role("alert")).to_contain_text("invalid_request")
        page.get_by_label("Note").fill("")
        self.click("Send answer")
        self.assertEqual(self.result_of(task), {"amount": 3, "speed": "fast"})

        self.go("tasks")
        page.locator(f"a[href$='{task}']").click()
        for selector in (".timeline", "[role=log]"):
            self.sees_as_text(selector)
        self.check_accessibility()
        self.click("Continue from here", page.get_by_role("listitem").filter(has_text="Step 1"))
        self.confirm("Continue as a new task")
        self.sees_as_text(".request h2")
        self.assertNotIn(task, page.url)
        self.click("Cancel task")
        self.confirm("Cancel the task")
        expect(page.locator(".page-header .badge")).to_have_text("Cancelled")
