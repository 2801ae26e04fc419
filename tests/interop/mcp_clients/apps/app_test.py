"""The common set-up of the clients' tests."""

import sys
import tempfile
import unittest

from tests.harness.testbed import ROOT

from .applications import APPS, write_json


def server_list(directory, name):
    """Writes a file for --mcp-servers that has one server."""
    file = directory / "servers.json"
    script = f"{ROOT}/tests/harness/mcp_servers/server.py"
    write_json(file, {"mcpServers": {name: {"command": sys.executable, "args": [script, str(directory)]}}})
    return file


class AppTest(unittest.TestCase):
    """A method `each_NAME(self, app)` becomes one test for each client, such as `test_NAME_in_codex`."""

    def __init_subclass__(cls):
        super().__init_subclass__()
        for name, method in list(vars(cls).items()):
            if name.startswith("each_"):
                for app_type in APPS:
                    setattr(cls, f"test_{name.removeprefix('each_')}_in_{app_type.command}", _test_with(method, app_type))

    def new_app(self, app_type):
        return app_type(self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))


def _test_with(method, app_type):
    return lambda test: method(test, test.new_app(app_type))
