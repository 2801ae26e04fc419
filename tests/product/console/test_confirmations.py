"""The console does only what a person has seen and confirmed, and does it once."""

import re

from playwright.sync_api import Route, expect

from .browser import ConsoleTest


def refuse_writes(route: Route) -> None:
    """Answers as a node does during an election. The console retries such a request."""
    if route.request.method == "GET":
        route.fallback()
    else:
        route.fulfill(status=503, json={"code": "no_leader", "detail": "The cluster has no leader"})


class ConfirmationTest(ConsoleTest):
    def withdraw(self, pattern: str, start: str, take_back: str) -> None:
        """Presses two buttons while the requests to `pattern` are refused, and checks that the second ends the retries."""
        self.page.route(pattern, refuse_writes)
        # Unlike a click, a key also works while the cards of requests move.
        self.page.get_by_role("button", name=start, exact=True).press("Enter")
        expect(self.page.locator(".banner")).not_to_be_empty()
        self.page.get_by_role("button", name=take_back, exact=True).press("Enter")
        expect(self.page.locator(".toasts")).to_contain_text("will not be sent again")
        expect(self.page.locator(".banner")).to_be_empty()
        self.page.unroute(pattern)

    def test_cancel_in_an_edited_cell_creates_no_fork(self) -> None:
        self.system.api("alice", "POST /api/exec", {"session": "unforked", "code": "1"})
        page = self.open("alice", "sessions/unforked")
        page.get_by_role("button", name="Edit run 1").press("Enter")
        self.withdraw("**/api/sessions", "Run in a fork", "Cancel")
        sessions = self.system.api("alice", "GET /api/sessions?prefix=unforked")["sessions"]
        self.assertEqual([session["name"] for session in sessions], ["unforked"])

    def test_a_denial_replaces_an_approval_that_has_not_arrived(self) -> None:
        call = f"fetch('http://{self.system.service_host}/', {{ method: 'POST', body: 'pay' }})"
        task = self.create_task(f"await {call}.catch(error => error.cause.code)")
        self.open("root", f"tasks/{task}")
        self.withdraw("**/approvals/*", "Approve", "Deny…")
        self.confirm("Deny")
        self.assertEqual((self.result_of(task), self.system.bodies), ("approval_denied", []))

    def test_a_removed_attachment_is_not_uploaded(self) -> None:
        self.system.api("alice", "PUT /api/sessions/kept/files/sales.csv", b"old")
        page = self.open("alice", "playground")
        page.locator("input[type=file]").set_input_files({"name": "sales.csv", "mimeType": "text/csv", "buffer": b"new"})
        expect(page.locator(".attachments")).to_have_text("sales.csv")
        page.get_by_label("Session").fill("kept")
        page.get_by_label("Code", exact=True).fill("require('fs').readFileSync('sales.csv', 'utf8')")
        self.withdraw("**/files/sales.csv", "Run as task", "sales.csv")
        self.click("Run as task")
        page.wait_for_url(re.compile("#/tasks/"))
        self.assertEqual(self.result_of(page.url.rsplit("/", 1)[1]), "old")

    def test_a_dialog_does_not_open_over_another_page(self) -> None:
        task = self.create_task(f"await fetch('http://{self.system.open_host}/', {{ method: 'POST', body: 'pay' }})")
        self.system.api("alice", f"GET /api/tasks/{task}?wait=50")
        page = self.open("alice", f"tasks/{task}")
        page.route("**/timeline", lambda route: route.abort())
        self.click("Run again")
        expect(page.locator(".banner")).to_contain_text("Reconnecting")
        self.go("tasks")
        expect(page.locator(".banner")).to_be_empty()
        expect(page.get_by_role("dialog")).to_have_count(0)

    def test_closing_a_dialog_ends_its_retries(self):
        task = self.create_task(f"await fetch('http://{self.system.open_host}/', {{ method: 'POST', body: 'pay' }})")
        self.system.api("alice", f"GET /api/tasks/{task}?wait=50")
        page = self.open("alice", f"tasks/{task}")
        attempts = []
        page.route("**/rerun*", lambda route: (attempts.append(route.request), route.abort()))
        for close in (lambda: self.click("Cancel"), lambda: page.keyboard.press("Escape"), lambda: self.go("tasks")):
            self.click("Run again")
            self.click("Run again anyway")
            expect(page.locator(".banner")).to_contain_text("Reconnecting")
            close()
            expect(page.locator(".toasts")).to_contain_text("may already have received it")
            # The banner stays for as long as any request is waiting to be sent again.
            expect(page.locator(".banner")).to_be_empty()
            self.click("Dismiss")
        self.assertGreaterEqual(len(attempts), 3)
        self.assertEqual(self.system.bodies, ["pay"])

    def test_a_second_press_after_a_lost_reply_creates_no_second_task(self):
        task = self.create_task(f"await fetch('http://{self.system.open_host}/', {{ method: 'POST', body: 'pay' }})")
        self.system.api("alice", f"GET /api/tasks/{task}?wait=50")
        page = self.open("alice", f"tasks/{task}")
        created = []

        def lose_reply(route):
            created.append(route.fetch().json()["task_id"])
            route.fulfill(status=500)

        page.route("**/rerun*", lose_reply, times=1)
        self.click("Run again")
        self.click("Run again anyway")
        expect(page.get_by_role("dialog").get_by_role("alert")).to_be_visible()
        self.confirm("Run again anyway")
        expect(page).to_have_url(re.compile(created[0]))

    def test_apply_shows_what_it_deletes(self):
        def run(code):
            return [{"calls": [{"name": "run_js", "input": {"code": f"require('fs').{code}"}}]}, {"text": "Done"}]

        def tell(text):
            self.system.api("root", f"POST /api/agents/{agent}/messages", {"text": text})
            self.system.api("root", f"GET /api/agents/{agent}?wait=50")

        scripts = {
            "Write notes": run("writeFileSync('notes.txt', 'one')"),
            "Drop notes": run("rmSync('notes.txt')"),
            "Write more": run("writeFileSync('more.txt', 'two')"),
            "Change more": run("writeFileSync('more.txt', 'three')"),
        }
        self.system.control_model("/scripts", scripts)
        agent = self.system.api("root", "POST /api/agents", {"prompt": "Write notes", "project": "shop"})["agent_id"]
        self.system.api("root", f"GET /api/agents/{agent}?wait=50")
        page = self.open("root", f"agents/{agent}")
        dialog = page.get_by_role("dialog")
        notes, more = self.system.project / "notes.txt", self.system.project / "more.txt"
        self.addCleanup(more.unlink, missing_ok=True)
        self.click("Apply")
        expect(dialog.locator(".file-diff > summary")).to_have_text([re.compile("notes.txtAdded")])
        self.confirm("Apply")

        tell("Drop notes")
        deletion = re.compile("notes.txt(Deleted|Removed)")
        expect(page.locator(".pending-changes .file-diff > summary")).to_have_text([deletion])
        expect(page.get_by_text("No changes")).to_be_hidden()
        self.click("Apply")
        expect(dialog.locator(".file-diff > summary")).to_have_text([deletion])
        self.check_accessibility()

        tell("Write more")
        self.click("Apply", dialog)
        expect(dialog.get_by_role("alert")).to_contain_text("Nothing was applied")
        expect(dialog.locator(".file-diff > summary")).to_have_text([re.compile("more.txt"), deletion])
        self.assertEqual((notes.exists(), more.exists()), (True, False))

        page.route("**/apply", refuse_writes)
        self.click("Apply", dialog)
        expect(page.locator(".banner")).not_to_be_empty()
        tell("Change more")
        expect(dialog.get_by_role("alert")).to_contain_text("Nothing was applied")
        page.unroute("**/apply")
        self.confirm("Apply")
        self.assertEqual((notes.exists(), more.read_text()), (False, "three"))

    def test_attachments_reach_a_session_once(self):
        append = "fs.appendFileSync('sales.csv', '+'); fs.readFileSync('sales.csv', 'utf8')"
        setup = "globalThis.fs = require('fs'); fs.writeFileSync('sales.csv', 'old')"
        self.system.api("alice", "POST /api/exec", {"session": "ledger", "code": setup})
        page = self.open("alice", "playground")
        result = page.get_by_role("region", name="Result")

        def attach(text):
            page.get_by_label("Session").fill("")
            page.locator("input[type=file]").set_input_files({"name": "sales.csv", "mimeType": "text/csv", "buffer": text})
            expect(page.locator(".attachments")).to_have_text("sales.csv")

        attach(b"new")
        page.get_by_label("Session").fill("ledger")
        self.run_code(append)
        expect(page.locator(".toasts")).to_contain_text("Uploaded 1 file to ledger, replacing")
        expect(result).to_contain_text("new+")
        expect(page.locator(".attachments")).to_be_hidden()
        expect(page.locator("[aria-busy]")).to_have_count(0)
        self.run_code(append)
        expect(result).to_contain_text("new++")

        attach(b"task")
        self.click("Run as task")
        expect(result).to_contain_text("Enter the name of a session")
        page.get_by_label("Session").fill("ledger")
        self.click("Run as task")
        page.wait_for_url(re.compile("#/tasks/"))
        self.assertEqual(self.result_of(page.url.rsplit("/", 1)[1]), "task+")
