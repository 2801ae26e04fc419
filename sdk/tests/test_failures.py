"""The Python library with lost responses, killed nodes and killed clients."""

import inspect
import signal
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

import mcp_v8
import pytest
from support import PROGRAM, WAIT_SECS, process, serving

from tests.harness.testbed import Cluster, Node

DYING_CLIENT = """
import sys, mcp_v8
def pay(n: int):
    if n == 2:
        print(task.id, flush=True)
        sys.stdin.read()
    return n
code = "[await tools.pay({n: 1}), await tools.pay({n: 2}), await tools.pay({n: 3})]"
task = mcp_v8.connect(sys.argv[1], key=sys.argv[2]).start_task(code, tools=[pay])
task.result(lease_secs=2)
"""


def test_unreachable_node_is_skipped(node, dead_url):
    with mcp_v8.connect([dead_url, node.url], key=node.key) as js:
        assert js.run("1").result == 1
    with mcp_v8.connect(dead_url, retry_secs=0) as js, pytest.raises(mcp_v8.UnavailableError, match=dead_url):
        js.run("1")


def test_write_with_a_lost_response_happens_once(js, proxy):
    def lossy(operation, *arguments, **options):
        proxy.cuts.append(b"")
        return operation(*arguments, **options)

    labels = {"test": "lost"}
    session = lossy(js.session, labels=labels)
    assert lossy(session.run, "var n = (n ?? 0) + 1; n", safe=True).result == 1
    lossy(session.files.write, "a", "a")
    lossy(session.files.remove, "a")
    assert session.info().commits == 3
    lossy(js.start_task, "1", labels=labels)
    assert len(list(js.tasks(labels=labels))) == 1
    for operation, argument in (session.run, "1"), (session.reset, 0):
        with pytest.raises(mcp_v8.OutcomeUnknownError):
            lossy(operation, argument)
    lossy(session.delete)
    assert list(js.sessions(labels=labels)) == []


def test_retry_sends_the_items_of_an_iterator_again(js, proxy):
    proxy.cuts.append(b"")
    assert js.run("input", input=iter([1, 2]), safe=True).result == [1, 2]
    proxy.cuts.append(b"")
    assert js.start_task("input", input=iter([1, 2])).result(WAIT_SECS) == [1, 2]


@pytest.fixture(scope="module")
def frozen_url():
    with Node(PROGRAM) as frozen:
        frozen.process.send_signal(signal.SIGSTOP)
        yield frozen.url
        frozen.kill()


@pytest.mark.parametrize("connect", [mcp_v8.connect, mcp_v8.connect_async])
async def test_frozen_node_is_left_but_a_slow_request_is_not(node, frozen_url, connect, monkeypatch):
    async def call(urls, operation):
        async def resolve(value):
            return await value if inspect.isawaitable(value) else value

        js = connect(urls, key=node.key, auth=shorten_probe)
        try:
            return await resolve(operation(js))
        finally:
            await resolve(js.close())

    def shorten_probe(request):
        """Only probes of the frozen node time out, so no other timeout can make the test pass or fail."""
        request.extensions["timeout"]["read"] = 0.05 if request.url == f"{frozen_url}/livez" else WAIT_SECS
        return request

    monkeypatch.setattr("mcp_v8._transport.SILENCE_SECS_MAX", 0.05)
    started_at = time.monotonic()
    assert (await call([frozen_url, node.url], lambda js: js.session())).id
    assert time.monotonic() - started_at < WAIT_SECS
    assert (await call([frozen_url, node.url], lambda js: js.run("1"))).result == 1
    slow = "await new Promise(resolve => setTimeout(resolve, 300))"
    assert (await call([node.url, frozen_url], lambda js: js.put_template("slow", slow))).version
    await call([node.url], lambda js: js.delete_template("slow"))


def test_broken_stream_does_not_repeat_a_call(js, proxy):
    calls = []
    session = js.session(tools=[mcp_v8.Tool(lambda: calls.append(1), name="pay")])
    proxy.cuts.append(b"event: call")
    assert session.run("await tools.pay().catch(() => {}); 'ended'").result == "ended"
    assert calls == [1]


def test_claim_is_renewed_while_a_function_runs(node, proxy):
    renewed = threading.Event()

    def observe(response):
        if response.url.path.endswith("/renew") and response.is_success:
            renewed.set()

    with mcp_v8.connect(proxy.url, key=node.key, event_hooks={"response": [observe]}) as js:
        task = js.start_task("await tools.slow()", tools=[mcp_v8.Tool(lambda: renewed.wait(WAIT_SECS), name="slow")])
        assert task.result(WAIT_SECS, lease_secs=1) is True


def test_new_client_continues_the_task_of_a_killed_one(js, node):
    paid = []

    def pay(n: int):
        paid.append(n)
        return n

    with process(sys.executable, "-c", DYING_CLIENT, node.url, node.key) as (_, task_id):
        task = js.task(task_id, tools=[pay])
    [question] = task.wait(WAIT_SECS).waiting.signals
    task.signal("outcome", {"status": 200, "body": "checked"}, question=question.id)
    assert (task.result(WAIT_SECS), paid) == ([1, "checked", 3], [3])


@pytest.fixture(scope="module")
def shared_cluster():
    with Cluster(PROGRAM, "--allow-net=127.0.0.1") as cluster:
        yield cluster


@pytest.fixture
def cluster(shared_cluster):
    """Three ready nodes, including any that an earlier test has killed."""
    shared_cluster.start()
    return shared_cluster


@pytest.mark.parametrize(("call", "safe"), [("tools.kill()", True), ("fetch(input, {method: 'POST'})", False)])
def test_killed_node_does_not_repeat_a_side_effect(cluster, call, safe):
    kills = []

    def kill():
        kills.append(session.info().node)
        cluster.node(kills[0]).kill()

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self):
            kill()

    with (
        serving(HTTPServer(("127.0.0.1", 0), Receiver)) as receiver,
        mcp_v8.connect([node.url for node in cluster.nodes], retry_secs=WAIT_SECS) as js,
    ):
        session = js.session(tools=[kill])
        session.run("let n = 1", safe=True)
        with pytest.raises(mcp_v8.OutcomeUnknownError):
            session.run(f"n = 100; await {call}", input=f"http://127.0.0.1:{receiver.server_port}", safe=safe)
        assert (session.run("++n", safe=True).result, len(kills)) == (2, 1)


def test_lost_run_is_repeated_only_if_it_is_safe(cluster):
    posts = []
    first, second, _ = cluster.nodes

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self):
            posts.append(self.path)
            self.send_response(204)
            self.end_headers()

    with serving(HTTPServer(("127.0.0.1", 0), Receiver)) as receiver:
        code = f"(await fetch('http://127.0.0.1:{receiver.server_port}', {{method: 'POST'}})).status"
        with mcp_v8.connect(first.url) as js:
            assert js.run(code, idempotency_key="k").phases.marker_ms > 0
        first.kill()
        with mcp_v8.connect(second.url, retry_secs=WAIT_SECS) as js:
            with pytest.raises(mcp_v8.ConflictError, match="run_interrupted"):
                js.run(code, idempotency_key="k")
            assert len(posts) == 1
            assert (js.run(code, idempotency_key="k", safe=True).result, len(posts)) == (204, 2)
