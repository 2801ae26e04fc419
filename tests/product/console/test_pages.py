"""The first page, and the pages for templates, tools, tags, keys and the cluster."""

import json
import re
from urllib.parse import quote

from playwright.sync_api import expect

from tests.harness.testbed import wait_until

from .browser import MARKUP, PHONE, ConsoleTest


class PageTest(ConsoleTest):
    def test_home(self) -> None:
        page = self.open("newcomer", "", permissions=["clipboard-read", "clipboard-write"])
        self.click("Copy configuration")
        expect(page.locator(".toasts")).to_contain_text("Copied")
        server = json.loads(page.evaluate("navigator.clipboard.readText()"))["mcpServers"]["js"]
        url = f"{self.system.url}/mcp"
        self.assertEqual(server, {"type": "http", "url": url, "headers": {"Authorization": "Bearer YOUR_KEY"}})
        self.check_accessibility()

        # The run goes to a node other than the console's.
        command = page.locator("pre").filter(has_text="curl").inner_text().replace(self.system.url, self.system.node_urls[2])
        self.system.output_of(["sh", "-c", f"MCP_V8_TOKEN={self.system.keys['newcomer']}; {command}"])
        expect(page.get_by_label("Latest runs")).to_contain_text("6 * 7")

        self.system.api("newcomer", "POST /api/exec", {"session": MARKUP, "code": f"throw new Error('{MARKUP}')"})
        self.system.api("newcomer", "PUT /api/sessions/uploads/files/a.txt", b"not listed as a run")
        for name, code in {"Refund": f"await signal('go', {{ question: '{MARKUP}' }})", MARKUP: "await sleep('1h')"}.items():
            task = self.system.api("newcomer", "POST /api/tasks", {"name": name, "code": code})["task_id"]
            self.addCleanup(self.system.api, "newcomer", f"POST /api/tasks/{task}/cancel")
        for panel in ("Needs you", "In progress", "Recent work", "Latest runs"):
            self.sees_as_text(f"[aria-label='{panel}'] li")
        expect(page.get_by_label("In progress").get_by_role("listitem")).to_have_count(1)
        expect(page.get_by_label("Latest runs").get_by_role("listitem")).to_have_count(2)
        page.set_viewport_size(PHONE)
        self.check_accessibility()
        page.get_by_role("link", name="throw new Error").click()
        self.sees_as_text(".notice")
        self.check_accessibility()

    def test_templates_and_tags(self) -> None:
        page = self.open("alice", "templates")
        self.sees("No templates yet")
        self.click("New template")
        page.get_by_label("Name", exact=True).fill("rates")
        page.get_by_label("Description").fill(MARKUP)
        page.get_by_label("Setup code").fill(f"throw new Error('{MARKUP}')")
        self.click("Create")
        self.sees_as_text("dialog [role=alert]")
        page.get_by_label("Setup code").fill("const rate = 1.1")
        self.confirm("Create")
        self.sees_as_text(".template")
        self.check_accessibility()
        self.click("Start a session")
        page.get_by_label("Name of the new session").fill("prices")
        self.confirm("Start")
        expect(page.locator("h1")).to_have_text("prices")
        self.go("templates")
        self.click("Delete", page.locator(".template"))
        self.confirm("Delete")
        self.sees("No templates yet")
        self.assertEqual(self.system.api("alice", "POST /api/exec", {"session": "prices", "code": "rate"})["result"], 1.1)

        self.go("tags")
        self.sees("No tags yet")
        self.system.api("alice", f"PUT /api/tags/{quote(MARKUP)}", {"value": MARKUP})
        for selector in ("td.strong", "td .tree"):
            self.sees_as_text(selector)
        self.check_accessibility()
        page.get_by_label("Name prefix").fill("other")
        self.sees("No matching tags")

    def test_cluster_tools_and_keys_on_a_phone(self) -> None:
        page = self.open("root", "more", viewport=PHONE)
        self.press("link", "Cluster")
        self.sees("Nodes responding3 of 3")
        self.sees("Disk of n1: ")
        servers = page.get_by_label("MCP servers").locator("tbody tr")
        expect(servers).to_have_count(2)
        servers.get_by_role("link", name="shop").click()
        self.sees("6 tools")
        self.sees_as_text(".notice")
        page.get_by_label("Search tools").fill("invoice")
        expect(page.locator("main h2")).to_have_text(["shop.pay"])
        self.check_accessibility()
        self.go("cluster")
        expect(servers.filter(has_text="shop")).to_contain_text("Running on n")

        held = []
        page.route("**/api/keys", lambda route: held.append(route))
        self.go("keys")
        wait_until("the loading state", lambda: page.locator(".skeleton").is_visible() and held)
        held[0].continue_()
        self.sees_as_text("td")
        expect(page.locator(".skeleton")).to_be_hidden()
        self.check_accessibility()
        page.get_by_label("Name or owner").fill("ALICE")
        expect(page.locator("tbody tr")).to_have_text([re.compile("^aliceUseralice.*Never$"), re.compile("^guestVieweralice")])
        fields = {field for key in self.system.api("root", "GET /api/keys")["keys"] for field in key}
        self.assertEqual(fields, {"name", "owner", "role", "created_at", "expires_at"})
