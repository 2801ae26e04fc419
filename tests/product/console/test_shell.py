"""Sign-in, navigation and keyboard use."""

import re

from playwright.sync_api import expect

from tests.harness.testbed import Node

from .browser import ConsoleTest


class ShellTest(ConsoleTest):
    def test_link_signs_in_and_leaves_no_token_in_the_address(self) -> None:
        page = self.new_page(self.system.url)
        for user in "guest", "alice":
            page.goto(f"{self.system.url}/ui/#token={self.system.keys[user]}")
            expect(page.locator(".identity .name")).to_contain_text(user)
            expect(page).to_have_url(f"{self.system.url}/ui/#/home")

    def test_sign_in_and_roles(self) -> None:
        page = self.open("guest", "playground")
        self.sees("cannot run code")
        expect(page.get_by_role("link", name="Cluster")).to_have_count(0)
        self.assertEqual((page.context.cookies(), page.evaluate("localStorage.length")), ([], 0))
        self.go("cluster")
        expect(page.get_by_role("alert")).to_contain_text(re.compile(r"forbidden.*Request [0-9a-f]{32}"))
        self.go("usage")
        self.sees("Quotas of the owner alice")
        self.check_accessibility()
        self.click("Sign out")
        page.get_by_label("API key or token").fill("mcpv8_wrong")
        self.click("Sign in")
        expect(page.get_by_role("alert")).to_contain_text("rejected this key")
        self.assertEqual(page.evaluate("sessionStorage.length"), 0)
        self.check_accessibility()

    def test_keyboard_only(self) -> None:
        page = self.open("alice", "playground")
        keyboard = page.keyboard
        self.press("button", "Skip to content")
        self.tab_to(page.get_by_role("combobox", name="Session"))
        keyboard.insert_text("typed")
        self.tab_to(page.get_by_label("Code", exact=True))
        keyboard.insert_text("let answer = 42; for (const name of ['a.txt', 'b.txt']) require('node:fs').writeFileSync(name, `in ${name}`)")
        keyboard.press("Control+Enter")
        self.press("link", "Session history")
        self.tab_to(page.locator(".run-changes summary"))
        keyboard.press("Enter")
        self.sees("answernot defined42")

        self.press("button", "Fork from here")
        keyboard.press("Escape")
        expect(page.get_by_role("button", name="Fork from here")).to_be_focused()
        keyboard.press("Enter")
        keyboard.insert_text("retyped")
        keyboard.press("Enter")
        expect(page.locator("h1")).to_have_text("retyped")
        self.press("link", "Files")
        self.sees("Select a file")
        self.press("link", "a.txt")
        self.sees("in a.txt")
        expect(page.get_by_role("link", name="a.txt")).to_be_focused()
        with page.expect_file_chooser():
            self.press("button", "Upload", "Shift+Tab")

        ask = "await signal('size', { question: 'Size?', schema: { type: 'integer' } })"
        task = self.create_task(f"[{ask}, await signal('end')]")
        self.press("link", "Inbox", "Shift+Tab")
        self.tab_to(page.get_by_label("Answer"))
        keyboard.type("7\n")
        self.sees("Nothing is waiting for you")
        self.go(f"tasks/{task}")
        self.sees("Waiting for signal end")
        self.press("button", "Answered: 7")
        expect(page.locator(".event-details")).to_contain_text("Continue from here")
        keyboard.press("End")
        self.system.api("alice", f"POST /api/tasks/{task}/signals/end", True)
        expect(page.get_by_role("button", name="Received signal end")).to_be_focused()
        self.assertEqual(self.result_of(task), [7, True])

    def test_single_node_without_authentication(self) -> None:
        url = self.enterContext(Node(self.system.program, "--allow-net", self.system.open_host)).url
        page = self.new_page(url)
        page.goto(url)
        expect(page).to_have_url(f"{url}/ui/#/home")
        self.sees("Nothing has run yet")
        expect(page.locator(".account")).to_have_text("No authenticationAdmin")
        views = {
            "Inbox": "Nothing is waiting",
            "Sessions": "No sessions yet",
            "Tasks": "No tasks yet",
            "Agents": "No agents yet",
            "Templates": "No templates yet",
            "Tools": "--mcp-servers",
            "Keys": "Authentication is off",
            "Cluster": "No session has used an engine yet",
            "Usage": "No other owners",
            "Playground": "Examples",
            "Home": "Run an example",
        }
        for view, text in views.items():
            page.get_by_role("link", name=view, exact=True).click()
            self.sees(text)
            expect(page.get_by_role("alert")).to_have_count(0)
        page.get_by_role("link", name="Keep state in a session").click()
        page.get_by_label("Code", exact=True).press("Control+Enter")
        self.sees("visits: 1")

        # Steps are cheapest on a single node. The lower limit lets a short task have more output than is streamed.
        limit = re.compile(r"output_steps=\d+")
        page.route(limit, lambda route: route.continue_(url=limit.sub("output_steps=40", route.request.url)))
        call = f"fetch('http://{self.system.open_host}/', {{ method: 'POST', body: 'step' }})"
        steps = f"for (let i = 1; i <= 55; i++) {{ console.log(`item ${{i}}.`); await {call} }}"
        page.get_by_label("Code", exact=True).fill(f"{steps} await signal('end', {{ question: 'Finish?' }})")
        self.click("Run as task")
        # On a loaded machine, the steps together can take longer than one timeout.
        for count in (3, 10, 20, 30, 40, 49):
            expect(page.locator(".waterfall > li").nth(count)).to_be_attached()
        expect(page.locator(".request")).to_contain_text("Finish?")
        expect(page.get_by_role("log")).to_have_text(re.compile(r"^\[earlier output.*\]\s+item 1\d\.[\s\S]*item 55\.\s*$"))
        page.reload()
        expect(page.get_by_role("log")).not_to_have_js_property("scrollTop", 0)
        expect(page.locator(".waterfall > li")).to_have_count(50)
        self.click("Earlier events")
        expect(page.locator(".waterfall > li")).to_have_count(6)
        page.get_by_role("link", name="Steps").click()
        page.get_by_label("Step number").fill("3")
        self.click("Go to step")
        expect(page.locator(".details")).to_contain_text(re.compile(r"Step 3Open.*item 3\."))
        expect(page.locator(".timeline > li").last).to_contain_text("Step 52")
