"""`local()` from the installed archives, with each package manager and runtime."""

import os
from pathlib import Path

from .project import CLIENT, LAUNCHER, SERVER, ProjectTestCase


class LocalTests(ProjectTestCase):
    def hold_node(self, *command):
        """Starts a node that later commands share, and returns its executable."""
        self.env["DATA"] = str(self.scratch / "data")
        self.assertEqual(self.start(*command, cwd=self.home).stdout.readline(), "42\n")
        return Path(f"/proc/{int((self.scratch / 'data/mcp.lock').read_text())}/exe").resolve()

    def check_layout(self, manager):
        self.install(CLIENT, LAUNCHER, SERVER, manager=manager)
        main, launcher = self.project / "main.mjs", self.project / "node_modules/.bin/mcp-v8"
        self.assertEqual(self.hold_node("node", main), (self.project / "node_modules" / SERVER / "bin/mcp-v8").resolve())
        self.assert_runs("npm", "--silent", "start", cwd=self.project)
        self.assert_runs("node", main, env=self.env | {"BINARY": str(launcher)})
        self.assert_runs(launcher, "exec", "6 * 7")

    def test_npm(self):
        self.check_layout("npm add")

    def test_pnpm(self):
        self.check_layout("pnpm add")

    def test_pnpm_10(self):
        self.check_layout("pnpm10 add")

    def test_pnpm_global_virtual_store(self):
        (self.project / "pnpm-workspace.yaml").write_text("enableGlobalVirtualStore: true\n")
        self.check_layout("pnpm add")

    def test_bun(self):
        self.check_layout("bun add")

    def test_bun_isolated(self):
        self.check_layout("bun add --linker=isolated")

    def test_runtimes(self):
        self.install(CLIENT, SERVER)
        for runtime in "node", "node20", "node20 --no-experimental-require-module", "bun", "deno run --allow-all":
            for file in "main.mjs", "main.cjs":
                with self.subTest(runtime=runtime, file=file):
                    self.assert_runs(*runtime.split(), self.project / file)

    def test_watchdog_ignores_preloaded_modules(self):
        self.install(CLIENT, SERVER)
        (self.project / "preload.cjs").write_text('require("fs").appendFileSync("loads", "x")')
        (self.project / "bunfig.toml").write_text('preload = ["./preload.cjs"]')
        self.assert_runs("bun", "main.mjs", cwd=self.project)
        self.assert_runs("node", "main.mjs", cwd=self.project, env=self.env | {"NODE_OPTIONS": "--require ./preload.cjs"})
        self.assertEqual((self.project / "loads").read_text(), "xx")

    def test_single_executable_does_not_start_itself(self):
        self.install(CLIENT, SERVER)
        (self.project / "sea.cjs").write_text('require("node:sea").isSea = () => true; process.execPath = "/bin/false"')
        command = [self.bin / "node", "--require=./sea.cjs", "main.mjs"]
        self.assert_runs(*command, cwd=self.project)
        self.assertIn("needs `node` in PATH", self.output(*command, env=self.env | {"PATH": str(self.home)}, status=1))

    def test_server_in_path_comes_first(self):
        self.install(CLIENT, LAUNCHER, SERVER)
        (self.bin / "mcp-v8").symlink_to(os.environ["PROGRAM"])
        self.assertEqual(self.hold_node("node", self.project / "main.mjs"), Path(os.environ["PROGRAM"]))
        self.assert_runs("npm", "--silent", "start", cwd=self.project)

    def test_global_server(self):
        self.install(CLIENT)
        self.install(LAUNCHER, SERVER, manager=f"npm add --global --prefix={self.scratch}")
        self.assert_runs("node", self.project / "main.mjs")

    def test_missing_server(self):
        for package in CLIENT, LAUNCHER:
            self.install(package)
            self.assertIn(f"./{SERVER}-VERSION.tgz", self.output("npm", "start", status=1))
        # Bun downloads missing packages where there is no node_modules.
        self.output("bun", "build", "main.mjs", "--target=bun", f"--outfile={self.home}/bundle.mjs")
        self.assertIn(f"./{SERVER}-VERSION.tgz", self.output("bun", "bundle.mjs", cwd=self.home, status=1))
