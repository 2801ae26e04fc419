"""The agent views."""

import re

from browser import MARKUP, ConsoleTest
from playwright.sync_api import expect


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
        nap = {"name": "run_js", "input": {"code": "console.log(6 * 7); await sleep('1h')"}}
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
        expect(page.locator(".page-header")).to_contain_text(re.compile(r"Idle.*3 turns[1-9][\d,]* tokens"))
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
        page.get_by_label("Images").set_input_files({"name": "page.png", "mimeType": "image/png", "buffer": page.screenshot()})
        self.click("Send")
        self.sees("With 1 image")
        expect(page.locator(".event.turn .prose").last).to_contain_text("Interrupted by the user")
        expect(page.get_by_label("Output of the running call")).to_be_hidden()

        page.get_by_role("link", name="Changes").click()
        self.sees_as_text(".patch .added")
        self.click("Apply")
        self.confirm("Apply")
        self.assertIn(MARKUP, (self.system.project / "cart.js").read_text())
        self.click("Undo")
        self.confirm("Undo")
        expect(page.locator(".toasts")).to_contain_text("Restored 1 file")
        self.assertNotIn(MARKUP, (self.system.project / "cart.js").read_text())
        self.click("Continue from here", page.get_by_role("listitem").filter(has_text="Turn 1"))
        self.confirm("Fork the agent")
        self.sees("forked at turn 1")
        page.get_by_role("link", name="Changes").click()
        self.sees("No changes")
