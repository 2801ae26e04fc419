"""What the clients make of the instructions, the input schemas and the annotations."""

import json

from ..website import Website
from .app_test import AppTest, server_list
from .applications import ClaudeCode, Codex, CodexWithScripts, GeminiCli
from .conversation import Conversation


class ToolList(AppTest):
    def each_first_request_names_the_access(self, app):
        app.add_stdio_server(f"--mcp-servers={server_list(app.home, 'warehouse')}", f"--mount=ledgers={app.project}")
        with Conversation(app) as model:
            for name in "warehouse", "/mnt/ledgers":
                self.assertTrue(name in model.first_request, f"the first request does not name {name}")

    def test_claude_does_not_defer_run_js(self):
        app = self.new_app(ClaudeCode)
        app.add_stdio_server()
        with Conversation(app) as model:
            loaded = [tool["name"] for tool in json.loads(model.first_request)["tools"] if not tool.get("defer_loading")]
            self.assertEqual([name for name in loaded if name.startswith("mcp__js__")], ["mcp__js__run_js"])

    def test_first_request_names_the_access_for_the_default_model_of_codex(self):
        self.each_first_request_names_the_access(self.new_app(CodexWithScripts))

    def test_gemini_may_send_wait_for_previous(self):
        app = self.new_app(GeminiCli)
        app.add_stdio_server()
        with Conversation(app) as model:
            self.assertIn("Result:\n3", model.call("run_js", code="1 + 2", session="ordered", wait_for_previous=True).text)
            self.assertIn("ordered", model.call("session_list", wait_for_previous=False).text)


class CodexConfirmation(AppTest):
    """`codex exec` has no user to ask, so it rejects each call that needs confirmation."""

    def setUp(self):
        self.app = self.new_app(Codex)
        del self.app.settings["mcp_servers.js.default_tools_approval_mode"]

    def check_needs_confirmation(self, flag, code):
        self.app.add_stdio_server(flag)
        with Conversation(self.app) as model:
            for tool in "run_js", "execution_start", "task_create":
                with self.subTest(tool):
                    self.assertIn("interactive approval is unavailable", model.call(tool, code=code).text)

    def test_network_access_needs_confirmation(self):
        website = self.enterContext(Website())
        page = website.page()
        self.check_needs_confirmation(f"--allow-net={website.address}", page.code)
        self.assertEqual(page.requests, [])

    def test_writable_mount_needs_confirmation(self):
        file = self.app.project / "notes.txt"
        file.touch()
        self.check_needs_confirmation(f"--mount=project={self.app.project}:rw", 'require("fs").rmSync("/mnt/project/notes.txt")')
        self.assertTrue(file.exists())

    def test_read_only_mount_needs_no_confirmation(self):
        self.app.add_stdio_server(f"--mount=project={self.app.project}")
        with Conversation(self.app) as model:
            self.assertIn("Result:\n3", model.call("run_js", code="1 + 2").text)
