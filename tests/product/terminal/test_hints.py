"""Advice about files on the user's machine."""

import re
import shlex

from .terminal import TerminalTest


class HintTest(TerminalTest):
    def test_a_file_beside_the_script_needs_a_mount(self) -> None:
        directory = self.directory / "Ada's data"
        directory.mkdir()
        (directory / "rows.json").write_text("[1]")
        script = directory / "count.js"
        for code in "require('fs').readFileSync('rows.json')", "await import('./rows' + '.json')":
            script.write_text(code)
            flag, path = re.search(r"`(--mount .*)`, and use the path (.*)", self.piped("exec", str(script), code=1).stderr).groups()
        self.assertEqual(self.piped("exec", *shlex.split(flag), f"require('{path}')").stdout, "[ 1 ]\n")
        self.assertNotIn("--mount", self.piped("exec", "require('fs').readFileSync('absent')", code=1).stderr)

    def test_invalid_input(self) -> None:
        (self.directory / "input.json").write_text("{,}")
        messages = {"@input.json": r"@input.json .* column 2$", "{,}": "column 2$", "input.json": "write @", "word": "needs quotes"}
        for argument, message in messages.items():
            self.assertRegex(self.piped("exec", "--input", argument, "1", code=2).stderr, message)
