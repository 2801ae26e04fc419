"""The list of a session's background processes."""

import json
import os
import urllib.request

from playwright.sync_api import expect

from tests.harness.testbed import TIMEOUT_SECS, Node

from .browser import PHONE, ConsoleTest
from .deployment import OPENER

SESSION = "Ada's app"


class ProcessesTest(ConsoleTest):
    def bash(self, node: Node, script: str) -> None:
        body = {"session": SESSION, "language": "bash", "code": script, "keep_processes": True}
        request = urllib.request.Request(f"{node.url}/api/exec", json.dumps(body).encode(), {"Content-Type": "application/json"})
        with OPENER.open(request, timeout=TIMEOUT_SECS) as response:
            reply = json.load(response)
        self.assertEqual(reply.get("exit_code"), 0, reply)

    def test_processes_appear_with_their_forward_command(self) -> None:
        node = self.enterContext(Node(self.system.program, "--allow-commands", environment={"PATH": os.environ["PATH"]}))
        self.bash(node, "echo hello >index.html")
        page = self.new_page(node.url)
        page.goto(f"{node.url}/ui/#/sessions/Ada's%20app")
        self.sees("index.html")
        section = page.get_by_role("region", name="Processes")
        expect(section).to_be_hidden()

        # The port opens after the run has ended.
        page.get_by_label("Language").select_option("Bash")
        page.get_by_label("Keep processes").check()
        self.run_code("(sleep 1; exec python3 -m http.server 8000) &")
        expect(section).to_contain_text("port 8000")
        expect(section.locator(".process-name")).to_have_text("python3")
        expect(section.locator("code")).to_have_text(f"mcp-v8 session forward 'Ada'\\''s app' 8000 --url {node.url}")
        self.check_accessibility()
        page.set_viewport_size(PHONE)
        self.check_accessibility()

        self.bash(node, "kill -9 -1")
        expect(section).to_be_hidden()
