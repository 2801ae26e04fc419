"""Two stdio clients that name one data directory share their sessions, but not their access."""

import json

from tests.harness.manual import code_block, substitute

from .app_test import AppTest
from .conversation import Conversation


def add_documented_entry(app):
    entry = substitute(code_block("docs/shared-directory.md", containing='"mcpServers"'), "/path/to/project", str(app.project))
    entry = substitute(entry, "/path/to/data", str(app.home / "data"))
    app.add_stdio_server_with(json.loads(entry)["mcpServers"]["js"]["args"])


def text_files(app):
    return {file.name for file in app.project.glob("*.txt")}


class Projects(AppTest):
    def each_two_projects(self, first_app):
        second_app = type(first_app)(first_app.home)
        add_documented_entry(first_app)
        first = self.enterContext(Conversation(first_app))
        self.assertIn("Result:\n1", self.write(first, "first.txt"))
        add_documented_entry(second_app)
        second = self.enterContext(Conversation(second_app))
        self.assertIn("Result:\n2", self.write(second, "second.txt"))
        self.assertIn("Result:\n3", self.write(first, "first-again.txt"))
        first.finish()
        # A read-only call is retried, so it returns once the second client's process has taken over.
        self.assertIn("shared", second.call("session_list").text)
        self.assertIn("Result:\n4", self.write(second, "after-takeover.txt"))
        self.assertEqual(text_files(first_app), {"first.txt", "first-again.txt"})
        self.assertEqual(text_files(second_app), {"second.txt", "after-takeover.txt"})

    def write(self, model, name):
        """Creates a file in the project. The result counts the writes of both clients."""
        code = f'require("fs").writeFileSync("/mnt/project/{name}", ""); globalThis.writes = (globalThis.writes ?? 0) + 1'
        return model.call("run_js", code=code, session="shared").text
