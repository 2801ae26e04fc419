"""The command `mcp-v8` of the launcher package."""

import signal
from pathlib import Path

from .project import LAUNCHER, MCP_SDK, SERVER, WAIT_SECS, ProjectTestCase, archive


class LauncherTests(ProjectTestCase):
    def test_npx_serves_mcp(self):
        command = ["npx", "--yes", "--offline", "--package", archive(LAUNCHER), "--package", archive(SERVER), "mcp-v8"]
        command.append("--mcp-replies=structured")
        # The second start uses the cache of npx.
        for _ in range(2):
            self.assert_runs("node", self.project / "mcp-client.cjs", *command, env=self.env | {"NODE_PATH": str(MCP_SDK)})

    def test_pnpm_dlx(self):
        output = self.output("pnpm", "dlx", f"--package={archive(LAUNCHER)}", f"--package={archive(SERVER)}", "mcp-v8", "exec", "6 * 7")
        self.assertIn("42", output.splitlines())

    def test_exit_codes_and_signals(self):
        self.install(LAUNCHER, SERVER)
        self.assertIn("--no-such", self.output("npx", "--offline", "mcp-v8", "--no-such", status=2))
        for number, status in (signal.SIGTERM, 0), (signal.SIGINT, 0), (signal.SIGKILL, -signal.SIGKILL):
            server = self.start("node_modules/.bin/mcp-v8", "--http-port=0", env=self.env | {"RUST_LOG": "error"})
            self.assertIn("http://", server.stdout.readline())
            self.assertEqual(Path(f"/proc/{server.pid}/exe").resolve(), self.project / "node_modules" / SERVER / "bin/mcp-v8")
            server.send_signal(number)
            self.assertEqual(server.wait(WAIT_SECS), status)

    def test_missing_platform_package(self):
        self.install(LAUNCHER)
        self.assertIn(f"./{SERVER}-VERSION.tgz", self.output("npx", "--offline", "mcp-v8", status=1))
