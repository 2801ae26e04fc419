"""Runs, tasks and commands that together need more memory than their node has."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.harness.testbed import wait_until
from tests.product.python.fixtures import unique, web_server

from .limited_node import at_once, javascript_node, metric

# Three of these runs exceed a node of 1 GiB, which these flags give four slots.
FLAGS = "--runs-max=4", "--memory-mb=128"
LIMITS = {"language": "javascript", "memory_mb": 512, "array_buffer_mb": 512}
# The run keeps its memory long enough to meet its neighbours.
FILL = """
var blocks = [];
while (blocks.length < 35) blocks.push(new Uint8Array(10 << 20).fill(1));
for (const end = Date.now() + 1500; Date.now() < end; );
"""
STAMPED = "var stamp = String(performance.timeOrigin + performance.now()); console.log(stamp);" + FILL + "blocks = null; stamp"
PIPELINE = "head -c 3000000000 /dev/zero | tail -c 2900000000 | wc -c"


def is_repeated(reply):
    return any("short of memory" in warning for warning in reply.get("warnings", []))


def status(node):
    return node.cli("admin", "status", f"--directory-path={node.data}")


@pytest.mark.parametrize("in_session", [False, True])
def test_a_repeated_run_shows_only_its_last_attempt(in_session):
    fields = {**LIMITS, "separate_output": True}
    with javascript_node(*FLAGS) as node:
        replies = at_once(6, lambda number: node.client.run(STAMPED, **fields, **({"session": f"s{number}"} if in_session else {})))
        assert [reply["status"] for reply in replies] == ["completed"] * 6, replies
        assert any(map(is_repeated, replies))
        for number, reply in enumerate(replies):
            assert reply["output"] == reply["result"] + "\n"
            assert reply["stdout"] == reply["output"]
            if in_session:
                assert node.client.result("stamp", language="javascript", session=f"s{number}") == reply["result"]
        assert "that load needs about" in status(node)


def test_tasks_are_repeated_and_write_once():
    path = "/" + unique()
    code = f"await new Promise((done) => setTimeout(done, 10)); {FILL} blocks = null; (await fetch(input, {{method: 'POST'}})).status"
    with javascript_node(*FLAGS, "--tasks-running-max=4") as node:
        tasks = [node.client.task(code, input=f"{web_server().url}{path}/{number}", **LIMITS) for number in range(6)]
        assert [task.result() for task in tasks] == [200] * 6
        assert metric(node, "memory_stops_total") > 0
    assert len(web_server().requests_to(path)) == 6


@pytest.mark.parametrize("method", ["GET", "POST"])
def test_a_run_that_sent_a_request_is_never_repeated(method):
    path = "/" + unique()
    everyone = threading.Barrier(4, timeout=60)

    def respond(_request):
        everyone.wait()
        return 200, {}, b""

    web_server().routes[path] = respond
    code = f"await fetch('{web_server().url}{path}', {{method: '{method}'}}); {FILL} blocks = null"
    with javascript_node(*FLAGS) as node:
        replies = at_once(4, lambda number: node.client.run(code, session=f"s{number}", **LIMITS))
    assert {reply.get("error", {}).get("code") for reply in replies} == {None, "system_memory"}, replies
    assert len(web_server().requests_to(path)) == 4


def test_small_runs_overtake_a_waiting_run_which_can_be_cancelled():
    hold = FILL + "await new Promise((done) => setTimeout(done, 100_000))"
    with javascript_node(*FLAGS) as node, ThreadPoolExecutor() as pool:
        large = [pool.submit(node.client.run, hold, session=f"s{number}", **LIMITS) for number in range(3)]
        node.wait_until("a run to wait", lambda: metric(node, "memory_waiting_runs"))
        for _ in range(20):
            assert node.client.result("1 + 1", language="javascript", session="small") == 2
        assert metric(node, "memory_waiting_runs")
        for execution in node.client.call("/api/executions")["executions"]:
            if execution["status"] == "running":
                node.client.call(f"/api/executions/{execution['execution_id']}/cancel", method="POST")
        assert [run.result()["status"] for run in large] == ["cancelled"] * 3
        assert metric(node, "memory_waiting_runs") == 0
        assert node.client.result("typeof blocks", language="javascript", session="s2") == "undefined"


def test_a_run_that_cannot_fit_fails_soon_and_keeps_its_session():
    code = "var blocks = []; for (;;) blocks.push(new Uint8Array(10 << 20).fill(1))"
    with javascript_node("--array-buffer-mb-max=1024", limit_mb=768) as node:
        node.client.result("var kept = 7", language="javascript", session="s")
        error = node.client.error(code, language="javascript", session="s", memory_mb=1024, array_buffer_mb=1024)
        assert error["code"] == "system_memory"
        assert metric(node, "memory_stops_total") == 2
        assert node.client.result("kept", language="javascript", session="s") == 7


@pytest.mark.parametrize(
    ("config", "kernel_may_kill"),
    [("", False), ("[commands]\nmemory-mb = 4096", False), ("[commands]\nmemory-mb = 4096\n[memory]\nreserve-mb = 0", True)],
    ids=["own limit", "budget", "kernel"],
)
def test_a_pipeline_that_runs_out_of_memory_says_so(config, kernel_may_kill):
    with javascript_node("--allow-commands=true", limit_mb=2048, config=config, kernel_may_kill=kernel_may_kill) as node:
        error = node.client.error(PIPELINE, language="bash", session="s")
        assert error["code"] == "command_limit" and "memory" in error["message"], error
        assert node.limit.kernel_kills() == int(kernel_may_kill)
        assert node.client.run("echo fine", language="bash", session="s")["output"] == "fine\n"


@pytest.mark.parametrize("config", ["", "[memory]\nlimit-mb = 1024"])
def test_a_limit_that_is_lowered_or_only_configured_is_obeyed(config):
    with javascript_node(*FLAGS, limit_mb=4096, config=config) as node:
        if not config:
            (node.limit.directory / "memory.limit_in_bytes").write_text(str(1 << 30))
        wait_until("the new limit", lambda: metric(node, "memory_limit_bytes") == 1 << 30)
        replies = at_once(6, lambda _: node.client.run(STAMPED, **LIMITS))
        assert [reply["status"] for reply in replies] == ["completed"] * 6, replies
        assert any(map(is_repeated, replies))
