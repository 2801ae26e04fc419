"""Old releases, and the operator's commands that move their sessions."""

import json
import subprocess

from tests.harness.testbed import ROOT, wait_until
from tests.product.python.fixtures import program

NOTICE = "this session has moved to a new engine"


def released(format_number, directory):
    binary = directory / f"released-{format_number}"
    subprocess.run([ROOT.parent / "shared/formats/released.py", str(format_number), "mcp-v8", binary], check=True)
    return binary


def notices(reply):
    return [warning for warning in reply.get("warnings", []) if warning.startswith(NOTICE)]


class Operator:
    """`address` is the flag that names a data directory or the endpoints."""

    def __init__(self, address, environment=None):
        self.address = address
        self.environment = environment

    def attempt(self, *words):
        return subprocess.run([program(), "admin", self.address, *words], env=self.environment, capture_output=True, text=True)

    def run(self, *words):
        done = self.attempt(*words)
        assert done.returncode == 0, done
        return done.stdout

    def old_engine(self):
        def read():
            engines = json.loads(self.attempt("-o", "json", "status").stdout or "{}").get("engines", [])
            return next((engine for engine in engines if engine["usage"]), None)

        return wait_until("the old engine in the status", read, interval_secs=0.3)

    def remaining(self):
        """The reason of each session that is in the old engine."""
        return {session["name"]: session["reason"] for session in self.old_engine()["usage"]["sessions"]["listed"]}

    def move(self, *flags):
        engine = self.old_engine()["id"]
        wait_until("the policy", lambda: self.attempt("engines", "move", engine, *flags).returncode == 0, interval_secs=0.3)
        return engine
