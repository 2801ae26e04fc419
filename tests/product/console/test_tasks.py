"""The task views and the inbox."""

import json
import re

from playwright.sync_api import Locator, expect

from tests.harness.testbed import wait_until

from .browser import MARKUP, PHONE, PNG_1_BY_1, ConsoleTest

REFUND = """for (const part of ["order", "customer", "payments"]) await fetch(`${input.shop}/${part}`);
await sleep("2s");
const amount = await signal("amount", { question: "How much?", schema: { type: "integer" } });
await fetch(`${input.bank}/refunds`, { method: "POST", body: JSON.stringify({ amount }) });
throw new Error(input.failure);"""


class TaskTest(ConsoleTest):
    def administer(self, command: str, node: str) -> None:
        self.system.output_of([self.system.program, "admin", command, node, "--endpoints", self.system.cluster.endpoints])

    def approve(self, card: Locator) -> None:
        """Waits until the card is gone. The inbox ignores the pointer while cards move, which could swallow the next click."""
        self.click("Approve", card)
        expect(card).to_have_count(0)

    def test_refund_is_one_row(self) -> None:
        system = self.system
        given = {"shop": f"http://{system.open_host}", "bank": f"http://{system.service_host}", "failure": MARKUP}
        body = {"code": REFUND, "input": given, "name": f"Refund {MARKUP}", "labels": {"note": MARKUP}}
        task = system.api("alice", "POST /api/tasks", body)["task_id"]
        page = self.open("root", "tasks?status=waiting")
        page.get_by_label("Search tasks").fill(f"no such words {MARKUP}")
        self.sees_as_text(".empty")
        page.get_by_label("Search tasks").fill("REFUND")
        self.sees_as_text(".task-context")
        page.get_by_role("link", name=f"Refund {MARKUP}").click()
        self.sees_as_text("h1")
        marked = page.locator(".source .marked")
        expect(marked).to_have_attribute("data-line", "3")
        expect(page.locator(".request time")).to_be_visible()

        # Draining the task's node makes it resume on another one.
        wait_until("the task to park", lambda: system.api("alice", f"GET /api/tasks/{task}")["waiting"]["parked"])
        node = system.api("alice", f"GET /api/tasks/{task}")["node"]
        self.administer("drain", node)
        try:
            # Whoever answers has contributed to the task, and could not approve its call.
            system.api("alice", f"POST /api/tasks/{task}/signals/amount", 20)
            expect(page.locator(".request h2")).to_have_text(f"POST {system.service_host}/refunds")
        finally:
            self.administer("undrain", node)
        expect(page.locator(".request .leaf", has_text="amount")).to_have_text("amount: 20")
        expect(marked).to_have_attribute("data-line", "4")
        self.sees("Waiting for approval")
        self.check_accessibility()
        self.click("Approve")

        expect(marked).to_have_text("throw new Error(input.failure);Failed")
        rows = page.locator(".event-title > :first-child")
        reads = [f"GET /{part}, 204" for part in ("order", "customer", "payments")]
        expect(rows.filter(has_not_text="Moved")).to_have_text(
            [*reads, "Slept 2 s", "Answered: 20", "Approved by root", "POST /refunds, 204", f"Attempt 1 failed: Error: {MARKUP}"]
        )
        self.sees(f"Moved from {node} to n")
        self.assertEqual(system.bodies, ['{"amount":20}'])
        rows.filter(has_text="Slept").click()
        expect(marked.first).to_have_text('await sleep("2s");Selected')
        self.check_accessibility()

        self.click("Run again")
        expect(page.get_by_role("dialog")).to_contain_text(re.compile("side effects.*POST .*/refunds, 204"))
        self.confirm("Run again anyway")
        self.click("Cancel task")
        self.confirm("Cancel the task")
        again = system.api("alice", f"GET /api/tasks/{page.url.split('/')[-1]}?wait=50")
        self.assertEqual((again["status"], again["name"], again["belongs_to"]), ("cancelled", body["name"], "alice"))

    def test_schedule_on_a_phone(self) -> None:
        body = {"code": json.dumps(MARKUP), "name": f"Leap {MARKUP}", "cron": "0 0 29 2 *"}
        schedule = self.system.api("alice", "POST /api/tasks", body)["task_id"]
        page = self.open("alice", f"tasks/{schedule}", viewport=PHONE, color_scheme="dark")
        status = page.locator(".page-header .badge")
        self.sees("No recent runs")
        self.slow_double_click("Pause", expect(page.get_by_role("button", name="Resume")).to_be_focused, "Resume")
        expect(status).to_have_text("Paused")
        for count in (1, 2):
            expect(page.locator(".page-header [aria-busy]")).to_have_count(0)
            self.slow_double_click("Run now", lambda: expect(page.locator(".page-header [aria-busy]")).to_have_count(0), "Run now")
            expect(page.get_by_role("row").filter(has_text=MARKUP)).to_have_count(count)
        self.click("Resume")
        expect(status).to_have_text("Scheduled")
        self.check_accessibility()
        page.get_by_role("link", name="All runs").click()
        expect(page.locator(".task-context")).to_have_text([re.compile(r"\d\d:\d\d:\d\d")] * 2)

        self.go("tasks?search=leap")
        expect(page.get_by_role("link", name="Succeeded at")).to_have_count(2)
        expect(page.locator("tbody tr")).to_have_count(1)
        self.check_accessibility()
        page.get_by_role("link", name=f"Leap {MARKUP}").click()
        self.click("Cancel schedule")
        self.confirm("Cancel the schedule")
        expect(status).to_have_text("Cancelled")

    def test_approvals_on_a_phone(self) -> None:
        call = f"fetch('http://{self.system.service_host}/', {{ method: 'POST', body }}).then(it => it.status, error => error.message)"
        task = self.create_task(f"await Promise.all(['{MARKUP}', 'unwanted'].map(body => {call}))")
        wait_until("two approvals", lambda: len(self.system.api("root", "GET /api/approvals")["approvals"]) == 2)
        page = self.open("alice", f"tasks/{task}")
        self.sees("must decide this")
        expect(page.get_by_role("button", name="Approve")).to_have_count(0)

        page = self.open("root", "", viewport=PHONE)
        expect(page.get_by_label("Needs you")).to_contain_text(f'"unwanted"Approval · Task {task[:8]}')
        self.go("inbox")
        self.sees_as_text(".request .tree")
        self.check_accessibility()
        self.approve(page.locator(".request").filter(has_text=MARKUP))
        self.click("Deny…", page.locator(".request").filter(has_text="unwanted"))
        page.get_by_label("Reason").fill(f"not today {MARKUP}")
        self.confirm("Deny")
        self.sees("Nothing is waiting for you")
        approved, denied = self.result_of(task)
        self.assertEqual((approved, self.system.bodies), (204, [MARKUP]))
        self.assertIn("not today", denied)
        self.go(f"tasks/{task}")
        self.sees(f"Denied by root: not today {MARKUP}")
        expect(page.locator(".event-title", has_text="POST")).to_have_count(2)
        self.check_accessibility()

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
        expect(page.get_by_role("button", name="Approve", exact=True)).to_have_count(len(choices))
        for choice in choices:
            self.approve(calls[self.system.service_host, choice][1])
        wait_until("all calls to be in flight", lambda: len(self.system.bodies) == len(calls))
        self.system.cluster.kill()
        self.system.cluster.start()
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
            events = self.system.api("alice", f"GET /api/tasks/{task}/timeline")["events"]
            [call] = [event for event in events if event["kind"] == "call"]
            self.assertEqual((call["in_doubt"], "repeated" in call), (True, choice == "Send again"), events)
            decisions = [event["kind"] for event in events if event["kind"] in ("approval", "question")]
            self.assertEqual(decisions, ["question"] if host == self.system.open_host else ["approval", "approval"])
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
        for selector in (".waterfall", ".source", "[role=log]"):
            self.sees_as_text(selector)
        page.get_by_role("link", name="Steps").click()
        self.sees_as_text(".timeline")
        self.check_accessibility()
        self.click("Continue from here")
        self.confirm("Continue as a new task")
        self.sees_as_text(".request h2")
        self.assertNotIn(task, page.url)
        self.click("Cancel task")
        self.confirm("Cancel the task")
        expect(page.locator(".page-header .badge")).to_have_text("Cancelled")
