"""The route of Dify's steps. tests/interop/counterparts/test_dify.py runs Dify's own client, with Python."""

import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from .client import Client

ROUTE = "/dify/v1/sandbox/run"


@pytest.fixture
def dify(node, key):
    return Client(node.port, (("X-Api-Key", key),))


def send(client, code, **fields):
    return client.send("POST", ROUTE, {"language": "nodejs", "code": code, "preload": "", "enable_network": True, **fields})


def step(client, code, **fields):
    response = send(client, code, **fields)
    assert (response.status, response.json["code"], response.json["message"]) == (200, 0, "success"), response
    return response.json["data"]


def test_standard_error_does_not_fail_a_step(dify):
    data = step(dify, "console.log('[ERROR] out'); console.error('err'); 42", preload="throw 1")
    assert data == {"stdout": "[ERROR] out\n", "stderr": "err\n", "error": "", "exit_code": 0}


def test_steps_share_nothing(dify):
    step(dify, "globalThis.left = 1; require('fs').writeFileSync('left', '')")
    assert step(dify, "console.log(typeof left, require('fs').existsSync('left'))")["stdout"] == "undefined false\n"


def test_a_failure_has_its_trace(dify):
    data = step(dify, "console.log('before'); process.stderr.write('log')\nthrow new Error('bad input')")
    assert (data["stdout"], data["exit_code"]) == ("before\n", 1)
    assert data["stderr"].startswith("log\nError: bad input\n")
    assert data["error"] == f"process exited with code 1\n{data['stderr']}"
    for code, cause in ("let let", "SyntaxError"), ("process.exit(3)", "exit(3)"), ("Promise.reject(new Error('late')); 1", "late"):
        assert cause in step(dify, code)["error"]
    assert step(dify, "console.log(1); process.exit(0)")["error"] == ""


def test_large_data_arrives_whole_or_fails(api, dify):
    code = f"console.log('{'x' * 3_000_000}')"
    assert step(dify, code)["stdout"] == "x" * 3_000_000 + "\n"
    assert api.send("POST", "/api/exec", {"code": code}).problem == (413, "code_too_large")
    data = step(dify, "console.log('<<RESULT>>{}<<RESULT>>' + 'x'.repeat(5e6))")
    assert data["stdout"] == ""
    assert "--output-bytes-max" in data["error"]


def test_only_this_route_accepts_the_key_header(node, api, dify):
    for path in "/api/sessions", "/open-webui/system", "/dify", "/difyx/a":
        assert dify.send("GET", path).problem == (401, "unauthorized"), path
    for path in "/dify/v1/sandbox/dependencies", "/dify/../api/sessions", "/dify/api/sessions":
        assert dify.send("GET", path).problem == (404, -404), path
    for headers in (), (("X-Api-Key", "dify-sandbox"),), (("X-Api-Key", ""),):
        refused = send(Client(node.port, headers), "1")
        assert (refused.status, "X-Api-Key" in refused.json["hint"]) == (401, True)
    viewer = Client(node.port, (("X-Api-Key", node.create_key("viewer", "--role=viewer")),))
    assert send(viewer, "1").status == 403
    assert step(api, "1")["exit_code"] == 0


def test_a_refusal_has_a_message_that_dify_shows(dify):
    assert send(dify, "echo", language="bash").problem == (400, -400)
    for body in b"", b"{", {"language": "nodejs"}, {"language": "nodejs", "code": 1}:
        assert dify.send("POST", ROUTE, body).problem == (200, -400), body
    refused = send(dify, "1", language="python3")
    assert (refused.status, refused.json["code"] < 0) == (200, True)
    assert "--python" in refused.json["message"]


def test_network_timeout_and_overload(start_node):
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(204)
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        address = f"127.0.0.1:{server.server_port}"
        dify = start_node(f'allow-net = ["{address}"]\nruns-max = 1\nqueue-max = 1\n[dify]\ntimeout-secs = 2')
        code = f"fetch('http://{address}').then((response) => console.log(response.status))"
        assert step(dify, code)["stdout"] == "204\n"
        assert step(dify, code, enable_network=False)["exit_code"] == 1
        assert dify.call("POST", ROUTE, {"language": "nodejs", "code": code})["data"]["exit_code"] == 1
        server.shutdown()
    with ThreadPoolExecutor(8) as pool:
        responses = list(pool.map(lambda _: send(dify, "console.log('begun'); for (;;);"), range(8)))
    assert {response.problem for response in responses} == {(200, 0), (503, -503)}
    data = next(response.json["data"] for response in responses if response.status == 200)
    assert (data["stdout"], data["exit_code"]) == ("begun\n", -1)
    assert all(text in data["error"] for text in ("timed out after 2000 ms", "[dify]"))
