"""Retry loops, and a service that accepts each loop's first POST but loses its response."""

import contextlib
import itertools
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from ..client import Reply
from ..history import Json
from ..maintenance.cluster import ManagedCluster
from ..network import HUB_ADDRESS
from ..timing import spawn

RULES = {
    "plain": "",
    "idempotency": 'idempotency = { header = "Idempotency-Key", for = "1h" }',
    **{choice: f'unknown = "{choice}"' for choice in ("again", "reject", "ask")},
}
PORTS = dict(zip(RULES, itertools.count(9010)))
NET_TABLES = "".join(f'[net.{name}]\nhosts = ["{HUB_ADDRESS}:{PORTS[name]}"]\n{rule}\n' for name, rule in RULES.items())
LOSSES = ("dropped connection", "cut body", "timeout")
WARNING = "may have taken effect twice"
RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\nConnection: close\r\n\r\npaid"
# Long enough for a task to commit its step and send the request.
ABORT_MS = 1500
LOOP = """
let outcome;
for (let attempt = 0; attempt < 3; attempt++) {
  try {
    const signal = input.abort_ms ? AbortSignal.timeout(input.abort_ms) : undefined;
    outcome = await (await fetch(input.url, { method: "POST", body: "amount=17", signal })).text();
    break;
  } catch (error) {
    outcome = error.cause?.code ?? error.name;
  }
}
outcome
"""


@dataclass
class Payment:
    rule: str
    loss: str
    is_task: bool
    # The idempotency key of each POST that arrived.
    keys: list[str | None] = field(default_factory=list)
    result: object = None
    warnings: list[str] = field(default_factory=list)

    def expectations(self) -> dict[str, bool]:
        """Whether each condition holds, by the category of its anomaly."""
        has_warning = any(WARNING in warning for warning in self.warnings)
        was_retried = len(self.keys) > 1 and self.result == "paid"
        # A run cannot wait for a person.
        rule = ("ask" if self.is_task else "reject") if self.rule in ("plain", "ask") else self.rule
        by_rule = {
            "idempotency": {"failed retry": was_retried, "changed key": len(set(self.keys)) == 1 and None not in self.keys},
            "again": {"failed retry": was_retried},
            "reject": {"ignored rule": len(self.keys) == 1 and self.result == "outcome_unknown"},
            "ask": {"ignored rule": len(self.keys) == 1 and self.result == "resolved"},
        }
        return {**by_rule[rule], "false warning": not has_warning}


class LossyService:
    def __init__(self, cluster: ManagedCluster) -> None:
        self.cluster = cluster
        self.numbers = itertools.count(1)
        payments: dict[str, Payment] = {}
        self.payments = payments

        class Receiver(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                payment = payments[self.path[1:]]
                with contextlib.suppress(OSError):
                    self.rfile.read(int(self.headers["Content-Length"]))
                    payment.keys.append(self.headers["Idempotency-Key"])
                    if len(payment.keys) > 1:
                        self.wfile.write(RESPONSE)
                    elif payment.loss == "cut body":
                        self.wfile.write(RESPONSE[:-2])
                    elif payment.loss == "timeout":
                        # Returns when the node closes the connection.
                        self.rfile.read()

        for port in PORTS.values():
            spawn(ThreadingHTTPServer((HUB_ADDRESS, port), Receiver).serve_forever)

    def request(self, method: str, path: str, body: Json | None = None) -> Reply:
        balancer = self.cluster.balancer
        assert balancer
        reply = self.cluster.wait(path, lambda: sent if (sent := balancer.request(method, path, body)).status != 503 else None)
        if reply.outcome != "ok":
            raise RuntimeError(f"{method} {path}: {reply}")
        return reply

    def pay(self, payment: Payment) -> None:
        name = f"payment-{next(self.numbers)}"
        self.payments[name] = payment
        abort_ms = round(ABORT_MS * self.cluster.options.time_scale) if payment.loss == "timeout" else None
        body = {"code": LOOP, "input": {"url": f"http://{HUB_ADDRESS}:{PORTS[payment.rule]}/{name}", "abort_ms": abort_ms}}
        report = self.run_task(body) if payment.is_task else self.request("POST", "/api/exec", body).json
        payment.result = report.get("result", report)
        payment.warnings = report.get("warnings", [])

    def run_task(self, body: Json) -> Json:
        path = f"/api/tasks/{self.request('POST', '/api/tasks', body).json['task_id']}"
        has_answered = False

        def report() -> Json | None:
            nonlocal has_answered
            task = self.request("GET", f"{path}?wait=1").json
            if not has_answered and any(wait["name"] == "outcome" for wait in (task.get("waiting") or {}).get("signals", [])):
                self.request("POST", f"{path}/signals/outcome", {"status": 200, "body": "resolved"})
                has_answered = True
            return None if task["status"] in ("queued", "running") else task.get("report", task)

        return self.cluster.wait(f"the retry loop of {path}", report)
