"""The README's MCP entry, with which JavaScript, Python and bash share a project."""

import json
import tempfile
import unittest
from pathlib import Path

from tests.harness.manual import code_block, substitute

from . import fixtures
from .test_clients import call_tool, text_of


class ReadmeEntryTest(unittest.TestCase):
    def test_all_languages_share_the_project(self) -> None:
        project = Path(self.enterContext(tempfile.TemporaryDirectory()))
        # If the tests run as root, commands run as another user.
        project.chmod(0o777)
        entry = substitute(code_block("README.md", containing='"mcpServers"'), "/path/to/project", str(project))
        flags = json.loads(entry)["mcpServers"]["js"]["args"]
        # The fixture passes this flag itself.
        flags.remove("--python")
        client = self.enterContext(fixtures.PythonNode(*flags, packages=None)).client

        # The default set does not name iniconfig.
        code = "import iniconfig\nfrom pathlib import Path\nPath('/mnt/project/a').write_text(iniconfig.__name__)"
        self.assertIn("Result:\n9", text_of(call_tool(client, code=code, session="s")))
        command = "tr a-z A-Z </mnt/project/a >/mnt/project/b && rm /mnt/project/a"
        self.assertEqual(text_of(call_tool(client, "bash", command=command, session="s")), "Exit code: 0")
        code = "require('fs').readFileSync('/mnt/project/b', 'utf8')"
        self.assertEqual(text_of(call_tool(client, "run_js", code=code, session="s")), "Result:\nINICONFIG")
        self.assertEqual([file.name for file in project.iterdir()], ["b"])
