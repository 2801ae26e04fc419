"""The Python template of a --stateless node, and of `exec` without a server."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from . import fixtures
from .client import REQUEST_TIMEOUT_SECS
from .fixtures import SECRET, PythonNode, cached_templates, filled_cache, program, python_config, runtime_server, services_config

# Only the template's build imports this module.
HAS_TEMPLATE = "import sys; '_mcp_v8.warming' in sys.modules"


class LocalTemplateTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cache = self.directory / "cache"
        self.environment = {"XDG_CACHE_HOME": str(self.cache)}

    def exec(self, code):
        config = self.directory / "config.toml"
        config.write_text(python_config([]))
        command = [program(), "exec", "--config", config, "--language=python", code]
        done = subprocess.run(command, capture_output=True, text=True, env=self.environment, timeout=REQUEST_TIMEOUT_SECS, check=False)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return done.stdout.strip()

    def test_runs_on_a_stateless_node_are_separate_and_have_its_settings(self):
        shutil.copytree(filled_cache(), self.cache)
        runtime_server().requests.clear()
        options = {"packages": ["si*"], "config": services_config(self.directory), "environment": self.environment}
        with PythonNode("--stateless", is_prepared=False, **options) as node:
            client = node.client
            self.assertTrue(client.result(HAS_TEMPLATE))
            self.assertEqual(len({client.result("import random; n = open('a', 'w'); random.random()") for _ in range(3)}), 3)
            self.assertEqual(client.result("import os, tzdata; ['n' in globals(), os.listdir()]"), [False, []])
            self.assertEqual(runtime_server().requests, [])
            self.assertEqual(client.result("import six; open('a').read()", files={"a": "text"}), "text")
            self.assertNotIn(client.result("import os; os.environ['API_TOKEN']"), (SECRET, ""))
            url = f"http://{fixtures.web_server().address}/"
            self.assertEqual(client.result("from urllib.request import urlopen; urlopen(input).status", input=url), 200)
            self.assertEqual(client.run("while True: pass", timeout_ms=500)["status"], "timed_out")
            self.assertEqual(client.error("import os; os._exit(1)")["code"], "python_crashed")
            self.assertTrue(client.result(HAS_TEMPLATE))
            self.assertFalse(client.result(HAS_TEMPLATE, template=""))
            self.assertEqual(client.send("/api/exec", {"language": "python", "code": "1", "session": "s"})[1]["code"], "sessions_off")
            self.assertNotIn("building the Python template", node.log())

    def test_exec_builds_the_template_for_later_processes(self):
        self.assertEqual(self.exec(HAS_TEMPLATE), "True")
        [file] = cached_templates(self.cache)
        inode = file.stat().st_ino
        runtime_server().requests.clear()
        self.assertEqual(self.exec(f"import atexit; atexit.register(print, 'end'); {HAS_TEMPLATE}"), "end\nTrue")
        with PythonNode(is_prepared=False, environment=self.environment) as node:
            self.assertEqual(node.client.result("1 + 2", session="s"), 3)
        self.assertEqual((runtime_server().requests, file.stat().st_ino), ([], inode))

    def test_exec_without_a_cache_builds_nothing(self):
        self.environment = {}
        self.assertEqual(self.exec(HAS_TEMPLATE), "False")
