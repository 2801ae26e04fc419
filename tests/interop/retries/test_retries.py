"""Runs each client with each fault under each policy. Node.js is the reference for whether a library retries after a fault."""

import json
import os
import shutil
import subprocess
import time
import unittest
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any

from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import ROOT, TIMEOUT_SECS, Node, Process, wait_until

from .clients import CLIENTS, PAYLOAD, STALL_TIMEOUT_SECS, Client
from .lossy_host import Fault, LossyHost, Operation

Json = Any
REGISTRY = """
    const { packagesIn, startRegistry } = require(process.argv[1]);
    startRegistry(packagesIn(process.argv[2])).then(console.log);
"""
IDEMPOTENCY = 'idempotency = { for = "24h" }'
CASES_AT_ONCE = 3


@dataclass(frozen=True)
class Policy:
    """A host's rule and a kind of run, with the expected treatment of a repeat."""

    rule: str = ""
    is_task: bool = True
    sends_repeat: bool = True
    adds_key: bool = False
    # Whether a library's own idempotency key allows the repeat.
    trusts_own_key: bool = False
    # For each decision by a person, the number of requests that the host has received before it.
    decisions: tuple[int, ...] = ()


POLICIES = {
    "idempotency": Policy(IDEMPOTENCY, adds_key=True),
    "reject": Policy('unknown = "reject"', sends_repeat=False),
    "ask": Policy('unknown = "ask"', decisions=(1,)),
    "again": Policy('unknown = "again"'),
    "approve": Policy("approve = true", decisions=(0, 1)),
    "no rule": Policy(trusts_own_key=True, decisions=(1,)),
    "plain run": Policy(is_task=False, sends_repeat=False, trusts_own_key=True),
    "run with idempotency": Policy(IDEMPOTENCY, is_task=False, adds_key=True),
}


class Retries(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls) -> None:
        cls.fixture = npm_fixture("retries")
        registry = cls.enterClassContext(Process("node", "-e", REGISTRY, ROOT / "tests/packages/registry.js", cls.fixture / "node_modules"))
        cls.hosts = {policy: cls.enterClassContext(LossyHost()) for policy in POLICIES.values()}
        flags = ["--config=config.toml", "--runs-max=8", "--allow-packages=*", f"--npm-registry={registry.first_line()}"]
        cls.node = Node(os.environ["PROGRAM"], *flags, environment={"RUST_LOG": "warn"})
        rules = [
            f'[net.host{host.server_port}]\nhosts = ["127.0.0.1:{host.server_port}"]\n{policy.rule}\n' for policy, host in cls.hosts.items()
        ]
        (cls.node.directory / "config.toml").write_text("".join(rules))
        cls.enterClassContext(cls.node)

    def call(self, path: str, body: Json = None) -> Json:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.node.url + path, data, {"Content-Type": "application/json"})
        with urllib.request.urlopen(request, timeout=TIMEOUT_SECS) as response:
            return json.loads(response.read() or "null")

    def retries_in_nodejs(self, client: Client, fault: Fault) -> bool:
        with LossyHost() as host:
            operation = host.add_operation(fault)
            code = f"{client.program(host.server_port, operation)} process.exit(0);"
            command = [shutil.which("node"), "--input-type=module", "-e", code]
            subprocess.run(command, cwd=self.fixture, env={}, timeout=TIMEOUT_SECS, check=True)
        # Some libraries give up once they have received the response's headers.
        self.assertIn(len(operation.bodies), (1, 2) if fault == Fault.CUT else (2,))
        return len(operation.bodies) == 2

    def run_task(self, request: Json, operation: Operation) -> tuple[Json, tuple[int, ...]]:
        """Allows every request that needs a decision. Returns the report, and the decisions as in `Policy`."""
        path = f"/api/tasks/{self.call('/api/tasks', request)['task_id']}"
        decisions: dict[str, int] = {}

        def poll() -> Json:
            task = self.call(path)
            waiting = task.get("waiting") or {}
            answers = {f"approvals/{approval['approval_id']}": {"approve": True} for approval in waiting.get("approvals", [])}
            answers |= {f"signals/outcome?question={signal['id']}": "again" for signal in waiting.get("signals", [])}
            for route in answers.keys() - decisions.keys():
                if operation.fault == Fault.STALL and operation.bodies:
                    # A person is slower than the library's timeout, which must not discard the repeat's response.
                    time.sleep(STALL_TIMEOUT_SECS + 1)
                decisions[route] = len(operation.bodies)
                self.call(f"{path}/{route}", answers[route])
            return task.get("report")

        return wait_until("the task's report", poll, interval_secs=0.2), tuple(decisions.values())

    def check_policy(self, client: Client, fault: Fault, policy: Policy, *, retries: bool) -> None:
        host = self.hosts[policy]
        if policy.trusts_own_key and client.has_own_key:
            policy = replace(policy, sends_repeat=True, decisions=())
        operation = host.add_operation(fault)
        request = {"code": f"{client.program(host.server_port, operation)} outcome", "timeout_ms": 120_000}
        report, decisions = self.run_task(request, operation) if policy.is_task else (self.call("/api/exec", request), ())
        outcome, warnings = report.get("result") or {}, report.get("warnings", [])
        details = f"outcome: {outcome or report}, warnings: {warnings}"

        is_repeated = retries and policy.sends_repeat
        effects = 2 if is_repeated and not (client.has_own_key or policy.adds_key) else 1
        expected = {
            "requests": 2 if is_repeated else 1,
            "effects": effects,
            "id": f"effect-{effects}" if is_repeated else None,
            "decisions": policy.decisions if retries else policy.decisions[:-1],
        }
        actual = {"requests": len(operation.bodies), "effects": operation.effects, "id": outcome.get("id"), "decisions": decisions}
        self.assertEqual(actual, expected, details)
        self.assertTrue(all(PAYLOAD.encode() in body for body in operation.bodies), "a request's body is incomplete")
        if not is_repeated:
            self.assertRegex("\n".join(warnings), r"^POST .* no complete response, and may have taken effect.*$", details)
            self.assertIn("may have taken effect", outcome["error"])
        else:
            self.assertEqual(warnings, [], details)

    def check_policies(self, client: Client, fault: Fault) -> None:
        retries = self.retries_in_nodejs(client, fault)
        with ThreadPoolExecutor(CASES_AT_ONCE) as pool:
            checks = {name: pool.submit(self.check_policy, client, fault, policy, retries=retries) for name, policy in POLICIES.items()}
        for name, check in checks.items():
            with self.subTest(name):
                check.result()


def make_test(client: Client, fault: Fault) -> Callable[[Retries], None]:
    return lambda self: self.check_policies(client, fault)


for _name, _client in CLIENTS.items():
    for _fault in Fault:
        setattr(Retries, f"test_{_name}_{_fault}", make_test(_client, _fault))
