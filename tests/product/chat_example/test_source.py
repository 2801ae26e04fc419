"""Static checks of the example, which need its installed dependencies."""

import json
import runpy
import shutil
import subprocess
import unittest
from pathlib import Path

from tests.harness.testbed import ROOT

from .application import EXAMPLE
from .chat_page import ChatTest


class SourceTest(unittest.TestCase):
    def check(self, *command: str | Path) -> None:
        done = subprocess.run(command, cwd=ChatTest.app.example, env=ChatTest.app.environment, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_types(self) -> None:
        self.check("node_modules/.bin/tsc", "--strict")

    def test_biome(self) -> None:
        lint = runpy.run_path(str(ROOT / ".ci/lint/run"))
        lint["install_tools"]()
        # Beside package.json, the configuration also enables the rules for React.
        shutil.copy(lint["CONFIG"] / "biome.jsonc", ChatTest.app.example)
        self.check(lint["CONDA_BIN"] / "biome", "lint", "--error-on-warnings", "browser", "server")

    def test_lock_file_is_current_and_names_no_registry(self) -> None:
        locked, installed = (json.loads((path / "package-lock.json").read_text()) for path in (ROOT / EXAMPLE, ChatTest.app.example))
        self.assertEqual(locked["packages"][""], installed["packages"][""], f"run `npm install --package-lock-only` in {EXAMPLE}")
        sources = {name: it.get("resolved") for name, it in locked["packages"].items() if "resolved" in it or "mcp-v8" in name}
        self.assertEqual(sources, {"node_modules/mcp-v8-client": "file:../../sdk/typescript"})
