"""Approval forms in the clients, over HTTP and behind a round-robin proxy."""

import json
import shlex

from ..configured_nodes import BalancedCluster
from .app_test import AppTest
from .applications import ClaudeCode, CodexInEditor, GeminiCli, Opencode, write_json
from .conversation import Conversation
from .measurements import record


class Forms(AppTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(BalancedCluster(has_approvals=True))

    def check_approval(self, app, *, has_forms):
        """Without a form, the model must learn that a task is waiting."""
        page = self.cluster.website.page("approved")
        app.add_http_server(self.cluster)
        with Conversation(app) as model:
            reply = model.call("run_js", code=page.code)
            record("Approval forms", app, "Yes" if page.requests else "No")
            self.assertIn(page.text if has_forms else "task_get", reply.text)
            self.assertEqual(len(page.requests), 1 if has_forms else 0)

    def test_claude_shows_a_form(self):
        app = self.new_app(ClaudeCode)
        answer = {"hookSpecificOutput": {"hookEventName": "Elicitation", "action": "accept", "content": {"approve": True}}}
        hook = {"type": "command", "command": shlex.join(["echo", json.dumps(answer)])}
        write_json(app.home / ".claude/settings.json", {"hooks": {"Elicitation": [{"hooks": [hook]}]}})
        self.check_approval(app, has_forms=True)

    def test_codex_shows_a_form(self):
        self.check_approval(self.new_app(CodexInEditor), has_forms=True)

    def test_gemini_gets_a_waiting_task(self):
        self.check_approval(self.new_app(GeminiCli), has_forms=False)

    def test_opencode_gets_a_waiting_task(self):
        self.check_approval(self.new_app(Opencode), has_forms=False)
