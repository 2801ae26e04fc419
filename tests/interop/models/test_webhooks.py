"""Verifies the events of both webhooks with the Standard Webhooks library."""

import base64
import contextlib
import os
import queue
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from standardwebhooks import Webhook, WebhookVerificationError

from tests.harness.testbed import ScriptedModel

from .agent_node import TIMEOUT_SECS, configured_node, http

Delivery = tuple[bytes, dict[str, str]]
deliveries: dict[str, queue.Queue[Delivery]] = {"/agents": queue.Queue(), "/approvals": queue.Queue()}
attempted_ids: list[str] = []
# The retry delays before the last attempt add up to more than a second.
ATTEMPTS = 3


class Receiver(BaseHTTPRequestHandler):
    """Accepts each event at its last attempt."""

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"]))
        attempted_ids.append(self.headers["idempotency-key"])
        is_last = attempted_ids.count(self.headers["idempotency-key"]) >= ATTEMPTS
        deliveries[self.path].put((body, dict(self.headers)))
        self.send_response_only(204 if is_last else 503)
        self.end_headers()


def new_secret(length: int) -> str:
    return "whsec_" + base64.b64encode(os.urandom(length)).decode()


def is_valid(secret: str, body: bytes, headers: dict[str, str]) -> bool:
    try:
        Webhook(secret).verify(body, headers)
    except WebhookVerificationError:
        return False
    return True


def check_event(path: str, kind: str, secrets: list[str]) -> None:
    attempts = [deliveries[path].get(timeout=TIMEOUT_SECS) for _ in range(ATTEMPTS)]
    for body, headers in attempts:
        assert headers["content-type"] == "application/json", headers
        assert headers["webhook-id"] == headers["idempotency-key"] == attempts[0][1]["webhook-id"], headers
        assert body == attempts[0][0], body
        for secret in secrets:
            assert Webhook(secret).verify(body, headers)["type"] == kind, body
            assert not is_valid(secret, body + b" ", headers)
        assert not is_valid(new_secret(32), body, headers)
    assert attempts[0][1]["webhook-timestamp"] != attempts[-1][1]["webhook-timestamp"]
    print(f"ok {kind}")


def check_signatures(program: str, directory: Path, host: str, model: ScriptedModel) -> None:
    rotating = [new_secret(24), new_secret(64)]
    single = new_secret(32)
    (directory / "secrets").write_text("\n".join(rotating) + "\n")
    config = f"""
        agents = {{ webhook = "http://{host}/agents", webhook-secret.file = "{directory}/secrets" }}
        tools = {{ webhook = "http://{host}/approvals", webhook-secret.env = "HOOK_SECRET" }}
        net.bank = {{ hosts = ["{host}"], paths = ["/pay"], approve = true }}
    """
    code = f"await fetch('http://{host}/pay', {{ method: 'POST', body: '5 \u20ac' }})"
    steps = [{"calls": [{"name": "run_js", "input": {"code": code}}]}, {"text": "Denied \U0001f6ab"}]
    http(f"{model.url}/scripts", {"pay": steps, "break": [{"faults": ["bad_request"]}]})
    with configured_node(program, {**model.node_environment, "HOOK_SECRET": single}, config) as node:
        url = node.url
        forgery = f"await fetch('http://{host}/agents', {{ method: 'POST' }}).catch(error => error.cause.code)"
        assert http(f"{url}/api/exec", {"code": forgery})["result"] == "network_denied"
        http(f"{url}/api/agents", {"prompt": "pay"})
        check_event("/approvals", "approval.requested", [single])
        check_event("/agents", "agent.waiting", rotating)
        approval = http(f"{url}/api/approvals")["approvals"][0]
        http(f"{url}/api/tasks/{approval['task_id']}/approvals/{approval['approval_id']}", {"approve": False})
        check_event("/agents", "agent.idle", rotating)
        http(f"{url}/api/agents", {"prompt": "break"})
        check_event("/agents", "agent.failed", rotating)


def check_unusable_secrets(program: str, host: str) -> None:
    for table, secret in [("agents", '"too-short"'), ("tools", '{ env = "UNSET" }')]:
        with contextlib.ExitStack() as cleanup:
            node = cleanup.push(configured_node(program, {}, f'[{table}]\nwebhook = "http://{host}/"\nwebhook-secret = {secret}'))
            node.start()
            assert node.process.wait(TIMEOUT_SECS) != 0
            assert f"[{table}]: `webhook-secret`" in (node.directory / "stderr").read_text()
            assert "too-short" not in node.log()
    print("ok unusable secrets")


def test_signatures_and_unusable_secrets() -> None:
    program = os.environ["PROGRAM"]
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as receiver, tempfile.TemporaryDirectory() as directory:
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        host = f"127.0.0.1:{receiver.server_port}"
        with ScriptedModel() as model:
            check_signatures(program, Path(directory), host, model)
        check_unusable_secrets(program, host)
        receiver.shutdown()
