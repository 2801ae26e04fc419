"""Both libraries and the command line against an overloaded server."""

import itertools
import json
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import mcp_v8
import pytest
from support import PROGRAM, WAIT_SECS, output_of, serving

REFUSAL = {"code": "queue_full", "status": 429, "detail": "overloaded", "retry_after_ms": 300}


class Overloaded(BaseHTTPRequestHandler):
    """Refuses a run for each of the server's `refusals`, and then reports a result."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.arrivals.append(time.monotonic())
        start = f"event: start\ndata: {json.dumps({'execution_id': 'e'})}\n\n"
        match self.server.refusals.pop(0) if self.server.refusals else None:
            case "node":
                self.reply(429, "application/problem+json", json.dumps(REFUSAL))
            case "proxy":
                self.reply(429, "text/plain", "slow down")
            case "queued":
                self.reply(200, "text/event-stream", f"{start}event: error\ndata: {json.dumps(REFUSAL)}\n\n")
            case None:
                self.reply(200, "text/event-stream", f"{start}event: end\ndata: {self.server.outcome}\n\n")

    def do_GET(self):
        self.reply(200, "application/json", "{}")

    def reply(self, status, content_type, text):
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Retry-After", "1")
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *arguments):
        pass


@pytest.fixture
def server(node):
    with serving(ThreadingHTTPServer(("127.0.0.1", 0), Overloaded)) as server:
        server.url = f"http://127.0.0.1:{server.server_port}"
        server.arrivals = []
        headers = {"Authorization": f"Bearer {node.key}"}
        server.outcome = httpx.post(f"{node.url}/api/exec", json={"code": "42"}, headers=headers, timeout=WAIT_SECS).text
        yield server


def assert_pauses(server, secs_min):
    pauses = [later - earlier for earlier, later in itertools.pairwise(server.arrivals)]
    assert all(pause >= least for pause, least in zip(pauses, secs_min, strict=True)), pauses


def test_python_waits_as_long_as_it_is_asked(server):
    server.refusals = ["node", "queued", "proxy"]
    with mcp_v8.connect(server.url) as js:
        assert js.run("42").result == 42
    assert_pauses(server, [0.3, 0.3, 1])


def test_python_gives_up_in_time(server):
    server.refusals = ["node"] * 100
    with mcp_v8.connect(server.url, retry_secs=0.5) as js, pytest.raises(mcp_v8.UnavailableError, match="queue_full"):
        js.run("42")
    assert len(server.arrivals) <= 2


def test_typescript_waits_as_long_as_it_is_asked(server, typescript):
    server.refusals = ["node", "queued", "proxy"]
    typescript('assert.equal((await connect(input.url).run("42")).result, 42);', url=server.url)
    assert_pauses(server, [0.29, 0.29, 0.99])


def test_command_line_waits_as_long_as_it_is_asked(server):
    server.refusals = ["node"]
    assert output_of(PROGRAM, "exec", "--url", server.url, "42").strip() == "42"
    assert_pauses(server, [1])
