"""The agent views."""

import re

from playwright.sync_api import expect

from .browser import MARKUP, PHONE, ConsoleTest


class AgentTest(ConsoleTest):
    def test_model_text_streams(self) -> None:
        text = f"{MARKUP} {'and so on ' * 20}to the end"
        # The first response breaks off halfway, and the second pauses there.
        scripts = {"Get ready": [{"text": "Ready"}], "Tell a story": [{"text": text, "faults": ["cut", "hold"]}]}
        self.system.control_model("/scripts", scripts)
        agent = self.system.api("root", "POST /api/agents", {"prompt": "Get ready"})["agent_id"]
        page = self.open("root", f"agents/{agent}")
        self.sees("Ready")
        page.get_by_label("Next message").fill("Tell a story")
        page.keyboard.press("Control+Enter")
        self.system.wait_for_held_response()
        self.sees_as_text(".draft")
        expect(page.locator(".draft")).to_have_text(re.compile(f"^{re.escape(MARKUP)}[ andso]+$"))
        self.system.control_model("/release")
        expect(page.locator(".event.turn .prose")).to_have_text(["Ready", text])
        expect(page.locator(".draft")).to_be_hidden()

    def test_agent(self) -> None:
        edit = {"name": "edit", "input": {"file_path": "cart.js", "old_string": "items.length", "new_string": f"'{MARKUP}'"}}
        read = {"name": "read", "input": {"file_path": "cart.js"}}
        ask = {"name": "ask_user", "input": {"question": f"Keep {MARKUP}?"}}
        nap = {"name": "run_js", "input": {"code": "console.log(`\\x1b[32m${6 * 7}\\x1b[0m`); await sleep('1h')"}}
        scripts = {
            "Fix the cart": [{"calls": [read]}, {"calls": [edit]}, {"text": f"Wrote {MARKUP}"}],
            "Anything else": [{"calls": [ask]}, {"text": "You said: {result}"}],
            "Take a nap": [{"calls": [nap]}, {"text": "{result}"}],
        }
        self.system.control_model("/scripts", scripts)
        page = self.open("root", "agents")
        self.click("New agent")
        page.get_by_label("Task").fill("Fix the cart")
        page.get_by_label("Project").select_option("shop")
        self.confirm("Start")
        self.sees_as_text(".event .prose")
        page.locator(".tool-call > summary").filter(has_text="edit").click()
        self.sees_as_text(".tool-call .patch")
        expect(page.locator(".page-header")).to_contain_text(re.compile(r"Finished.*3 turns[1-9][\d,]* tokens"))
        expect(page.get_by_role("button", name="Earlier events")).to_be_hidden()
        self.check_accessibility()
        agent_url = page.url

        page.get_by_label("Next message").fill("Anything else?")
        page.keyboard.press("Control+Enter")
        self.sees_as_text(".notice")
        self.go("inbox")
        self.sees_as_text(".request h2")
        page.get_by_label("Answer").fill("Yes, keep it")
        self.click("Send")
        page.goto(agent_url)
        self.sees(re.compile("You said: .*Yes, keep it", re.S))

        page.get_by_label("Next message").fill("Take a nap")
        self.click("Send")
        expect(page.get_by_label("Output of the running call")).to_have_text("42")
        page.get_by_label("Next message").fill("Wake up")
        page.get_by_label("Interrupt the running command").check()
        with page.expect_file_chooser() as chooser:
            self.click("Attach images")
        picture = {"mimeType": "image/png", "buffer": page.screenshot()}
        chooser.value.set_files([{"name": name, **picture} for name in ("page.png", "wrong.png")])
        self.click("wrong.png")
        self.click("Send")
        self.sees("With 1 image")
        expect(page.locator(".event.turn .prose").last).to_contain_text("Interrupted by the user")
        expect(page.get_by_label("Output of the running call")).to_be_hidden()

        expect(page.locator(".agent-changes > header")).to_contain_text("1 file +1 \N{MINUS SIGN}1")
        self.sees_as_text(".agent-changes .added[data-new='2'] .token-string")
        with page.expect_download() as download:
            self.click("Download the patch")
        self.system.output_of(["git", "apply", "--check", download.value.path()], cwd=self.system.project)
        expect(page.get_by_role("link", name="Compare forks")).to_be_hidden()
        expect(page.get_by_role("button", name="Apply")).to_be_enabled()
        expect(page.get_by_role("button", name="Undo")).to_be_disabled()
        self.click("Apply")
        self.confirm("Apply")
        cart = self.system.project / "cart.js"
        self.assertIn(MARKUP, cart.read_text())
        page.reload()
        expect(page.locator(".apply-status")).to_have_text("Applied")
        expect(page.get_by_role("button", name="Apply")).to_be_disabled()
        self.click("Undo")
        self.confirm("Undo")
        self.sees("Restored 1 file")
        expect(page.locator(".apply-status")).to_be_hidden()
        self.assertNotIn(MARKUP, cart.read_text())

        cart.write_text(cart.read_text().replace("items.length", "items.size"))
        self.click("Refresh")
        self.click("Refresh", page.get_by_role("dialog"))
        expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("project_conflict")
        page.get_by_label("Write conflict markers").check()
        self.confirm("Refresh")
        self.sees("resolve the conflict markers in cart.js")
        expect(page.locator(".agent-changes .added").first).to_contain_text("<<<<<<<")

        self.click("Fork", page.locator(".event.turn").first)
        self.confirm("Fork the agent")
        self.sees("forked at turn 1")
        self.sees("No changes")
        page.goto(agent_url)
        expect(page.locator(".page-header")).not_to_contain_text("forked")
        expect(page.get_by_role("link", name="Compare forks")).to_be_visible()
        self.go("sessions")
        expect(page.get_by_role("link", name=f"agent-{agent_url.rsplit('/', 1)[1][:8]}")).to_contain_text("Fix the cart")

    def test_compare_forks_and_apply_one(self) -> None:
        def write(name: str, content: str) -> dict[str, object]:
            return {"calls": [{"name": "write", "input": {"file_path": name, "content": content}}]}

        scripts = {
            "Add a tax": [write(f'"{MARKUP}".txt', "shared\n"), write("tax.py", "RATE = 19\n"), {"text": "Used a **constant**"}],
            "Use a table": [write("tax.py", f"RATES = '{MARKUP}'\n"), write("rates.toml", "de = 19\n"), {"text": f"Used {MARKUP}"}],
        }
        self.system.control_model("/scripts", scripts)
        original = self.system.api("root", "POST /api/agents", {"prompt": f"Add a tax {MARKUP}", "project": "shop"})["agent_id"]
        page = self.open("root", f"agents/{original}?tab=compare", color_scheme="dark")
        self.sees("No forks yet")
        self.press("link", "Add a tax")
        self.sees("Used a constant")
        self.tab_to(page.get_by_role("button", name="Fork", exact=True).first)
        page.keyboard.press("Enter")
        page.keyboard.insert_text(f"Use a table {MARKUP}")
        page.keyboard.press("Control+Enter")
        self.sees("forked at turn 1")
        fork = page.url.rsplit("/", 1)[1]
        nested = self.system.api("root", f"POST /api/agents/{fork}/fork", {"turn": 0})["agent_id"]
        unrelated = self.system.api("root", "POST /api/agents", {"prompt": "Rest"})["agent_id"]
        self.system.api("root", f"POST /api/agents/{unrelated}/fork", {"turn": 0})

        self.press("link", "Compare forks")
        expect(page.get_by_label("Second fork").locator("option")).to_contain_text(["Original", fork[:8], nested[:8]])
        rows = ["de = 19.*No change to rates.toml", "RATES = .*RATE = 19", f'^Same in both"{re.escape(MARKUP)}".txt']
        expect(page.locator(".file-pair")).to_have_text([re.compile(row) for row in rows])
        for selector in (".parent", ".message", ".last-reply", ".patch"):
            self.sees_as_text(selector)
        self.check_accessibility()
        page.set_viewport_size(PHONE)
        self.click("Apply", page.get_by_role("region", name="Original"))
        self.confirm("Apply")
        self.assertEqual((self.system.project / "tax.py").read_text(), "RATE = 19\n")
        self.assertFalse((self.system.project / "rates.toml").exists())
        self.check_accessibility()
        page.get_by_label("First fork").select_option(nested)
        expect(page.get_by_role("region", name=nested[:8])).to_contain_text("No changes")
        expect(page.get_by_label("First fork")).to_be_focused()

        self.system.api("root", f"DELETE /api/agents/{original}")
        family = self.system.api("root", f"GET /api/agents/{nested}/forks")
        self.assertEqual(([agent["agent_id"] for agent in family["agents"]], family["complete"]), ([fork, nested], True))

    def test_markdown_and_warnings_as_a_viewer(self) -> None:
        target = f"http://{self.system.open_host}/"
        blocks = [
            "1. a\n   - note\n2. b",
            f"| File | Lines |\n|---|--:|\n| {MARKUP} | 12 |",
            "> *quoted* ~~old~~",
            "- [x] done\n- [ ] open",
            f"[manual]({target}) [script](javascript:alert(1)) ![chart]({target}chart.png)",
            "<script>alert(1)</script>",
            "```python\ndef total(): pass\n```",
            f"{'*' * 4000}deep{'*' * 4000}",
        ]
        self.system.control_model("/scripts", {"Write a report": [{"text": "\n\n".join(blocks)}]})
        agent = self.system.api("root", "POST /api/agents?owner=alice", {"prompt": "Write a report", "project": "shop"})["agent_id"]
        page = self.open("guest", f"agents/{agent}", viewport=PHONE)
        reply = page.locator(".turn .prose")
        expected = {
            "ol > li": ["anote", "b"],
            "td": [MARKUP, "12"],
            "blockquote :is(em, del)": ["quoted", "old"],
            "li:has(:checked)": ["done"],
            "a": ["manual", "Image: chart"],
            ".token-keyword": ["def", "pass"],
            "p > strong": ["deep"],
            "img, script": [],
        }
        for selector, texts in expected.items():
            expect(reply.locator(selector)).to_have_text(texts)
        self.sees("<script>alert(1)</script>")
        self.sees(f"manual ({self.system.open_host})")

        page.get_by_text("1 setup warning").click()
        expect(page.locator(".notice")).to_contain_text(re.compile("Shell commands are off.*allow-commands = true"))
        self.check_accessibility()
        page.get_by_role("link", name="Changes").click()
        expect(page.get_by_text("No changes")).to_be_visible()
        expect(page.locator("main button:not([hidden])")).to_have_count(0)
