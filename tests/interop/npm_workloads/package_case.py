"""What the tests of real packages share."""

import functools
import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.conda_fixtures import conda_program
from tests.harness.testbed import Node
from tests.product.python.client import Client

HERE = Path(__file__).parent
MIB = 1 << 20
# A debug build unpacks archives many times slower than a release build. All other limits keep their defaults.
TIMEOUT_MS = 300_000
VERSIONS = json.loads((HERE / "versions.json").read_text())


@functools.cache
def registry():
    return subprocess.run(["npm", "config", "get", "registry"], capture_output=True, text=True, check=True).stdout.strip()


def native_environment(home, *directories):
    """The environment of programs outside the sandbox, with Node.js 24."""
    path = ":".join(map(str, [*directories, conda_program("node").parent, "/usr/bin", "/bin"]))
    return {"PATH": path, "HOME": str(home), "TZ": "UTC", "NODE_EXTRA_CA_CERTS": "/etc/ssl/certs/ca-certificates.crt"}


class JavaScriptClient(Client):
    def run(self, code, **fields):
        return super().run(code, **{"language": "javascript", "timeout_ms": TIMEOUT_MS, **fields})

    def bash(self, script, session, **fields):
        reply = self.run(script, language="bash", session=session, **fields)
        assert reply["status"] == "completed", reply
        return reply


class PinnedClient(JavaScriptClient):
    """Its runs import the versions in versions.json."""

    def run(self, code, files=None, **fields):
        return super().run(code, files={"package.json": json.dumps({"dependencies": VERSIONS}), **(files or {})}, **fields)


def package_node(*flags):
    return Node(os.environ["PROGRAM"], "--allow-packages=*", f"--npm-registry={registry()}", "--npm-timeout-secs=120", *flags)


class TestCase(unittest.TestCase):
    maxDiff = 3000

    @classmethod
    def temporary_directory(cls):
        return Path(cls.enterClassContext(tempfile.TemporaryDirectory()))

    @classmethod
    def add_tests(cls, check, cases):
        """Adds one test for each entry of `cases`, which calls `check(self, name, case)`."""
        for name, case in cases.items():
            setattr(cls, f"test_{check.__name__.removeprefix('check_')}_{name}", lambda self, entry=(name, case): check(self, *entry))
