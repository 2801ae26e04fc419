"""The user can read why mcp-v8 refuses a client whose MCP servers differ from those of the running node."""

from .app_test import AppTest, server_list
from .applications import ClaudeCode, Codex, GeminiCli, Opencode
from .conversation import Conversation, ModelServer

# No client has this flag in its settings, so it can only come from the error.
REMEDY = "--directory-path"


class Refusal(AppTest):
    def refused_app(self, app_type):
        app = self.new_app(app_type)
        # A file keeps the flag out of the client's settings.
        config = app.home / "shared.toml"
        config.write_text(f'directory-path = "{app.home}/data"')
        node = self.enterContext(app.shell(f"mcp-v8 --http-port=0 --config={config}"))
        node.first_line()
        app.add_stdio_server(f"--config={config}", f"--mcp-servers={server_list(app.home, 'warehouse')}")
        return app

    def check_shows_remedy(self, client):
        with client:
            client.process.wait(client.timeout_secs)
            self.assertIn(REMEDY, client.log())

    def test_claude_lists_the_error(self):
        self.check_shows_remedy(self.refused_app(ClaudeCode).shell("claude mcp list"))

    def test_codex_reports_the_error_at_startup(self):
        with ModelServer(Codex.api) as model:
            self.check_shows_remedy(self.refused_app(Codex).headless(model.url))

    def test_gemini_has_the_error_in_its_debug_output(self):
        with Conversation(self.refused_app(GeminiCli), "--debug") as model:
            model.finish()
            self.assertIn(REMEDY, model.client.log())

    def test_opencode_lists_the_error(self):
        self.check_shows_remedy(self.refused_app(Opencode).shell("opencode mcp list"))
