"""The playground and the session views."""

import json
from urllib.parse import quote

from playwright.sync_api import expect

from .browser import MARKUP, PNG_1_BY_1, ConsoleTest


class SessionTest(ConsoleTest):
    def test_playground(self) -> None:
        page = self.open("alice", "playground", permissions=["clipboard-read", "clipboard-write"])
        page.get_by_role("button", name="Return a table").click()
        expect(page.get_by_role("row").filter(has_text="North")).to_contain_text("1650")
        self.check_accessibility()

        self.run_code(f"console.log('{MARKUP}'); await new Promise((resolve) => setTimeout(resolve, 1e6))")
        self.sees_as_text("[role=log]")
        self.click("Stop")
        self.sees("Cancelled")
        self.run_code(f"({{ '{MARKUP}': ['{MARKUP}'] }})")
        self.sees_as_text(".tree .leaf")
        self.run_code("({ counts: new Map([['a', 1]]) })")
        expect(page.locator(".tree .leaf")).to_have_text("'a': 1")
        self.run_code(f"throw new Error('{MARKUP}')")
        self.sees_as_text(".notice")
        self.sees_as_text(".editor .failed-line")
        self.run_code("""'<svg xmlns="http://www.w3.org/2000/svg" width="40" height="30" onload="alert(1)"/>'""")
        expect(page.locator("img.picture")).to_have_js_property("naturalWidth", 40)

        twice = "() => { const data = new DataTransfer(); for (const text of 'ab') data.items.add(new File([text], 'same')); return data }"
        page.locator(".playground").dispatch_event("drop", {"dataTransfer": page.evaluate_handle(twice)})
        expect(page.locator(".toasts")).to_contain_text("several of the files are named same")
        drop = "() => { const data = new DataTransfer(); data.items.add(new File(['dropped text'], 'note.txt')); return data }"
        page.locator(".playground").dispatch_event("drop", {"dataTransfer": page.evaluate_handle(drop)})
        expect(page.get_by_role("button", name="note.txt")).to_be_visible()
        self.run_code("require('node:fs').readFileSync('note.txt', 'utf8').toUpperCase()")
        self.sees("DROPPED TEXT")
        self.click("Copy as curl")
        expect(page.locator(".toasts")).to_contain_text("Copied")
        command, key = page.evaluate("navigator.clipboard.readText()"), self.system.keys["alice"]
        self.assertNotIn(key, command)
        response = self.system.output_of(["sh", "-c", f"MCP_V8_TOKEN={key}; {command}"])
        self.assertEqual(json.loads(response)["result"], "DROPPED TEXT")

    def test_session_history_forks_and_files(self) -> None:
        name = f"team/{MARKUP}"
        encoded = quote(name, safe="")
        write = "require('node:fs').writeFileSync('total.txt', `${total}\\n`)"
        for code in (f"let total = 1; {write}; console.log('{MARKUP}')", f"total = 22; {write}; '{MARKUP}'"):
            self.system.api("alice", "POST /api/exec", {"session": name, "code": code})
        # An admin reaches another owner's session.
        page = self.open("root", "sessions", color_scheme="dark")
        page.get_by_label("Search names and labels").fill("ONERROR team/")
        page.get_by_role("link", name=name).click()
        second = page.locator(".cell").nth(1)
        for selector in ("h1", ".cell .code", ".cell .log", ".cell .text", ".fork-tree"):
            self.sees_as_text(selector)
        second.locator(".run-changes summary").click()
        expect(second.get_by_role("row").filter(has_text="total")).to_have_text("total122")
        expect(second.locator(".patch .added")).to_have_text("+22")
        self.check_accessibility()
        self.assertEqual(self.system.api("alice", f"GET /api/sessions/{encoded}")["commits"], 2, "viewing ran code")

        self.click("Show the state after run 1")
        self.click("Fork from here")
        page.get_by_label("Name of the new session").fill("what-if")
        self.confirm("Fork")
        expect(page.locator(".fork-tree li li")).to_contain_text("what-iffrom run 1")
        self.assertEqual(self.system.api("alice", "POST /api/exec", {"session": "what-if", "code": "total"})["result"], 1)
        self.system.api("alice", "POST /api/exec", {"session": "what-if", "code": f"new Blob([Buffer.from('{PNG_1_BY_1}', 'base64')])"})
        expect(page.locator(".cell")).to_have_count(3)
        expect(page.locator(".cell img.picture")).to_have_js_property("naturalWidth", 1)
        self.assertNotIn("picture", self.system.api("alice", "GET /api/sessions/what-if/log")["commits"][0])
        self.click("Show the state after run 1")
        self.click("Reset to here")
        self.confirm("Reset")
        expect(page.locator(".cell")).to_have_count(1)

        page.get_by_role("link", name="Files").click()
        self.sees("Select a file")
        files = {
            f"{MARKUP}.csv": f'name,note\n"a, b",{MARKUP}\n',
            "page.html": "<p>loaded</p><script>document.title = 'ran'</script>",
            "image.svg": """<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"><script>alert(1)</script></svg>""",
        }
        uploads = [{"name": name, "mimeType": "text/plain", "buffer": text.encode()} for name, text in files.items()]
        page.locator("input[type=file]").set_input_files(uploads)
        page.get_by_role("link", name=f"{MARKUP}.csv").click()
        expect(page.get_by_role("cell", name="a, b")).to_be_visible()
        for selector in (".file-list", "td"):
            self.sees_as_text(selector)
        self.check_accessibility()
        page.get_by_role("link", name="image.svg").click()
        expect(page.locator("img.picture")).to_have_js_property("naturalWidth", 9)
        page.get_by_role("link", name="page.html").click()
        self.sees("<script>document.title")

        page.set_extra_http_headers({"Authorization": f"Bearer {self.system.keys['alice']}"})
        for file in ("page.html", "image.svg"):
            page.goto(f"{self.system.url}/api/sessions/what-if/files/{file}")
            self.assertEqual(page.evaluate("[origin, document.title]"), ["null", ""], file)

    def test_lists_are_paged_and_live(self) -> None:
        self.system.api("alice", "POST /api/exec", {"session": "page-00", "code": "0"})
        for number in range(1, 51):
            self.system.api("alice", "POST /api/sessions", {"name": f"page-{number:02}", "from": "page-00"})
        page = self.open("alice", "sessions?search=page-&order=name")
        expect(page.locator("tbody tr")).to_have_count(50)
        self.click("Next")
        expect(page.locator("tbody a")).to_have_text(["page-50"])
        self.system.api("alice", "POST /api/sessions", {"name": "page-51"})
        expect(page.locator("tbody a")).to_have_text(["page-50", "page-51"])
        self.check_accessibility()

        page.context.set_offline(True)
        self.click("Previous")
        expect(page.locator(".banner")).to_contain_text("Reconnecting")
        page.context.set_offline(False)
        expect(page.locator("tbody tr")).to_have_count(50)
        expect(page.locator(".banner")).to_be_empty()

        page.get_by_label("Order").select_option("Last used")
        expect(page.locator("tbody a").first).to_have_text("page-51")
        self.system.api("alice", "POST /api/exec", {"session": "page-07", "code": "1"})
        expect(page.locator("tbody a").first).to_have_text("page-07")
        self.system.api("alice", "POST /api/sessions", {"name": "labelled", "labels": {"kind": f"page-{MARKUP}"}})
        self.sees_as_text(".session-label")

        self.go("sessions/page-50")
        expect(page.locator(".fork-tree [aria-current] .name")).to_have_text("page-50")
        self.click("Show more (29 left)")
        expect(page.locator(".fork-tree a")).to_have_count(42)
