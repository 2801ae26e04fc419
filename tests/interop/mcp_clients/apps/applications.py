"""Sets up the four clients with the lines of docs/clients.md, and starts them without a terminal."""

import json
import os
import shlex
import sys
import tempfile
from pathlib import Path

from tests.harness.manual import code_block, substitute
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import Process

from ..configured_nodes import PROGRAM
from .model_apis import AnthropicMessages, GeminiContents, OpenAiResponses, OpenAiScripts

MODEL_KEY = "made-up-key"
MANUAL_URL = "http://127.0.0.1:8080"
CPU = {"x86_64": "x64", "aarch64": "arm64"}[os.uname().machine]


def write_json(file, value):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(value))


class App:
    """A client in a new project directory. Clients with the same `home` share their settings."""

    # The section of docs/clients.md.
    title: str
    command: str
    # Relative to node_modules.
    executable: str
    # The arguments that continue the project's last conversation.
    resume: tuple[str, ...]
    # The end of the manual's command for a stdio server, and its form with flags.
    stdio_command = "-- mcp-v8"
    stdio_command_with_flags = "-- mcp-v8 {}"

    def __init__(self, home):
        self.home = Path(home)
        self.project = Path(tempfile.mkdtemp(prefix="project-", dir=home))
        programs = Path(tempfile.mkdtemp(prefix="bin-", dir=home))
        (programs / "mcp-v8").symlink_to(PROGRAM)
        (programs / self.command).symlink_to(npm_fixture("mcp-apps") / "node_modules" / self.executable)
        # A node would adopt a data directory that it finds in the machine's temporary directory.
        temporary = self.home / "tmp"
        temporary.mkdir(exist_ok=True)
        self.environment = {"HOME": str(home), "TMPDIR": str(temporary), "PATH": f"{programs}:{os.environ['PATH']}"}

    def add_stdio_server(self, *further_flags):
        # A debug build would otherwise verify every state that it stores, which is slow.
        self.add_stdio_server_with(["--verify-states=false", *further_flags])

    def add_stdio_server_with(self, flags):
        self._set_up(self.stdio_command, self.stdio_command_with_flags.format(self.quote(flags)))

    def add_http_server(self, cluster):
        self.environment["MCP_V8_TOKEN"] = cluster.key
        self._set_up(MANUAL_URL, cluster.proxy.url)

    def _set_up(self, placeholder, value):
        self.apply(substitute(code_block("docs/clients.md", section=self.title, containing=placeholder), placeholder, value))

    def quote(self, flags):
        return shlex.join(flags)

    def apply(self, example):
        with self.shell(example) as shell:
            assert shell.process.wait(shell.timeout_secs) == 0, f"the manual's line failed: {example}"

    def shell(self, line, **variables):
        script = f"cd {shlex.quote(str(self.project))} && exec {line}"
        return Process("sh", "-c", script, name=self.title, environment=self.environment | variables)

    def headless(self, model_url, *flags):
        """A process that sends one prompt to the model, and exits when the model's turn ends."""
        raise NotImplementedError


class ClaudeCode(App):
    title = "Claude Code"
    command = "claude"
    executable = f"@anthropic-ai/claude-code-linux-{CPU}/claude"
    resume = ("--continue",)
    api = AnthropicMessages("mcp__js__")

    def __init__(self, home):
        super().__init__(home)
        # Tool search is the default only with Anthropic's own URL.
        self.environment |= {"CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1", "ENABLE_TOOL_SEARCH": "true"}

    def headless(self, model_url, *flags):
        line = f"claude --print go --permission-mode default --allowedTools mcp__js {shlex.join(flags)}"
        return self.shell(line, ANTHROPIC_BASE_URL=model_url, ANTHROPIC_API_KEY=MODEL_KEY)


class Codex(App):
    title = "Codex"
    command = "codex"
    executable = ".bin/codex"
    resume = ("resume", "--last")
    api = OpenAiResponses("mcp__js")

    def __init__(self, home):
        super().__init__(home)
        self.settings = {
            # An unknown model calls tools directly.
            "model": "scripted",
            "model_provider": "scripted",
            "model_providers.scripted.name": "scripted",
            "model_providers.scripted.env_key": "MODEL_KEY",
            "mcp_servers.js.default_tools_approval_mode": "approve",
            # As the manual advises. Otherwise, the first turn does not wait for a slow server.
            "mcp_servers.js.required": "true",
            "analytics.enabled": "false",
            "features.plugins": "false",
        }
        self.environment["MODEL_KEY"] = MODEL_KEY

    def options(self, model_url):
        settings = self.settings | {"model_providers.scripted.base_url": model_url}
        return shlex.join(f"--config={name}={value}" for name, value in settings.items())

    def headless(self, model_url, *flags):
        return self.shell(f"codex exec --skip-git-repo-check {self.options(model_url)} {shlex.join(flags)} go")


class CodexWithScripts(Codex):
    """Codex with its default model, which calls tools from a script and sees only the start of the instructions."""

    api = OpenAiScripts("mcp__js")

    def __init__(self, home):
        super().__init__(home)
        del self.settings["model"]


class CodexInEditor(Codex):
    """Codex with a user who approves each form."""

    def headless(self, model_url, *flags):
        frontend = shlex.join([sys.executable, str(Path(__file__).resolve().with_name("codex_frontend.py")), *flags])
        return self.shell(f"{frontend} {self.options(model_url)}")


class GeminiCli(App):
    title = "Gemini CLI"
    stdio_command = "js mcp-v8"
    stdio_command_with_flags = "js mcp-v8 -- {}"
    command = "gemini"
    executable = ".bin/gemini"
    resume = ("--resume", "latest")
    api = GeminiContents("mcp_js_")

    def __init__(self, home):
        super().__init__(home)
        self.environment |= {"GEMINI_API_KEY": MODEL_KEY, "GEMINI_CLI_TRUST_WORKSPACE": "true", "GEMINI_CLI_NO_RELAUNCH": "true"}
        settings = {"security": {"auth": {"selectedType": "gemini-api-key"}}, "privacy": {"usageStatisticsEnabled": False}}
        write_json(self.home / ".gemini/settings.json", settings)

    def headless(self, model_url, *flags):
        return self.shell(f"gemini --model gemini-2.5-pro --yolo --prompt go {shlex.join(flags)}", GOOGLE_GEMINI_BASE_URL=model_url)


class Opencode(App):
    title = "opencode"
    stdio_command = '["mcp-v8"]'
    stdio_command_with_flags = '["mcp-v8", {}]'
    command = "opencode"
    executable = f"opencode-linux-{CPU}/bin/opencode"
    resume = ("--continue",)
    api = AnthropicMessages("js_")

    def __init__(self, home):
        super().__init__(home)
        self.environment |= {"OPENCODE_DISABLE_MODELS_FETCH": "1", "OPENCODE_DISABLE_AUTOUPDATE": "1", "npm_config_offline": "true"}

    def quote(self, flags):
        return ", ".join(map(json.dumps, flags))

    def apply(self, example):
        (self.project / "opencode.json").write_text(example)

    def headless(self, model_url, *flags):
        config = {"provider": {"anthropic": {"options": {"baseURL": model_url, "apiKey": MODEL_KEY}}}}
        line = f"opencode run --model anthropic/claude-sonnet-4-5 --title test {shlex.join(flags)} go"
        return self.shell(line, OPENCODE_CONFIG_CONTENT=json.dumps(config))


APPS = (ClaudeCode, Codex, GeminiCli, Opencode)
