"""What a caller sees while Python is downloaded and its template is built."""

import contextlib
import http.client
import json
import os
import pty
import select
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.python_runtime import RuntimeServer
from tests.harness.testbed import TIMEOUT_SECS

from .client import REQUEST_TIMEOUT_SECS, Client
from .fixtures import PythonNode, program, python_config
from .test_nodes import HeldFiles

CLEAR_LINE = "\r\x1b[K"


def call_with_progress(client, code):
    """Yields the message of each progress notification, and then the tool's text."""
    params = {"name": "run_python", "arguments": {"code": code}, "_meta": {"progressToken": 7}}
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params})
    headers = {"Content-Type": "application/json", "Accept": "application/json, text/event-stream"}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", client.port, timeout=REQUEST_TIMEOUT_SECS)) as connection:
        connection.request("POST", "/mcp", body, headers)
        for line in connection.getresponse():
            if line.startswith(b"data: {"):
                message = json.loads(line[5:])
                yield message["result"]["content"][0]["text"] if "result" in message else message["params"]["message"]


class ProgressTest(unittest.TestCase):
    def setUp(self):
        self.source = self.enterContext(RuntimeServer())
        self.source.files = HeldFiles(self.source.files)
        self.release = self.source.files.released.set
        self.addCleanup(self.release)

    def terminal(self, *arguments, **environment):
        """Starts a command on a terminal, and returns a function that reads its screen up to a text."""
        controller, terminal = pty.openpty()
        self.addCleanup(os.close, controller)
        self.addCleanup(os.close, terminal)
        process = self.enterContext(subprocess.Popen([program(), *arguments], stdout=terminal, stderr=terminal, env=environment))
        self.addCleanup(process.kill)
        screen = ""

        def read_until(text):
            nonlocal screen
            while text not in screen:
                self.assertTrue(select.select([controller], [], [], TIMEOUT_SECS)[0], screen)
                screen += os.read(controller, 4096).decode()

        return read_until

    def test_an_mcp_client_sees_the_download_and_the_build(self):
        with PythonNode(source=self.source, is_prepared=False) as node:
            messages = call_with_progress(node.client, "6 * 7")
            self.assertTrue(any(message.startswith("Downloading Pyodide") for message in messages))
            self.release()
            *progress, result = messages
            self.assertIn("Building the Python template, which happens once", progress)
            self.assertIn("42", result)
            self.assertNotIn("progress", node.client.call("/api/me")["python"])

    def test_only_its_owner_sees_the_download_of_a_package(self):
        node = PythonNode("--auth=keys", source=self.source)
        node.configure(["si*"], source=self.source)
        with node:
            alice, bob = (Client(node.port, node.create_key(name)) for name in ("alice", "bob"))
            read_until = self.terminal("exec", "--url", node.url, "--language=python", "import six; print('done')", MCP_V8_TOKEN=alice.key)
            read_until("Downloading six 1.17.0 (")
            self.assertNotIn("progress", bob.call("/api/me")["python"])
            self.release()
            read_until(f"{CLEAR_LINE}done")

    def test_a_local_exec_shows_its_steps(self):
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (home / "config.toml").write_text(python_config([], source=self.source))
        read_until = self.terminal("exec", "--config", home / "config.toml", "--language=python", "1", HOME=str(home))
        read_until("Downloading Pyodide")
        self.release()
        read_until("Building the Python template")
