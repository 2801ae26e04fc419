"""The operator's commands that move the sessions of old releases."""

import json
import subprocess

from tests.harness.testbed import wait_until
from tests.product.python.fixtures import program

NOTICE = "this session has moved to a new engine"


def engine_of(client, session):
    return client.call(f"/api/sessions/{session}")["engine"]


def move_twice(node, client, sessions):
    """Upgrades the node and sweeps the sessions into its engine, and then into another engine of the same binary."""
    operator = Operator(f"--directory-path={node.data}")
    for environment in {}, {"MCPV8_TEST_NO_BASE_IMAGE": "1"}:
        engine = engine_of(client, sessions[0])
        assert node.stop() == 0
        node.program = program()
        node.environment |= environment
        node.restart()
        if "--python" in node.flags:
            client.result("1")
        operator.move("--carry-values", "--sweep-percent=100", engine=engine)
        for session in sessions:
            node.wait_until(f"{session} to move", lambda: engine_of(client, session) != engine, interval_secs=0.3)  # noqa: B023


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

    def move(self, *flags, engine=None):
        engine = engine or self.old_engine()["id"]
        wait_until("the policy", lambda: self.attempt("engines", "move", engine, *flags).returncode == 0, interval_secs=0.3)
        return engine
