"""The framework-neutral code tool."""

import base64
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer

import anyio
import mcp_v8
import pytest
from bank import FILE, IMAGE, PARALLEL_PAYMENTS, PNG_BASE64, TWO_PAYMENTS, approve_elsewhere
from mcp_v8 import CodeTool
from support import PROGRAM, WAIT_SECS, serving

from tests.harness.testbed import Node


@pytest.fixture
def tool(js, approver, bank):
    return CodeTool(js.session(tools=bank.tools), approver=approver)


async def test_description(tool, async_js, bank):
    text = tool.describe()
    assert "Sends money." in text
    assert "cents: number" in text
    assert mcp_v8.describe(tool.session) == mcp_v8.describe(await async_js.session(tool.session.name, tools=bank.tools)) == text


@pytest.mark.parametrize("durable", [False, True])
def test_replies(js, durable):
    run = CodeTool(js.session(), durable=durable).run
    for code in "console.log('row\\n'.repeat(60000))", "'x'.repeat(200000)", "throw new Error('x'.repeat(200000))":
        assert 1000 < len(run(code).text) < 32_000
    assert '{"a":[{"b":[{"c":{"d":4711}}]}]}' in run("({a: [{b: [{c: {d: 4711}}]}]})").text
    assert '{"id":149}' in run("Array.from({length: 150}, (_, id) => ({id}))").text
    assert [(image.media_type, image.data) for image in run(IMAGE).images] == [("image/png", base64.b64decode(PNG_BASE64))]
    assert run(FILE).files == {"report.bin": b"\xff\0"}
    failed = run("missing()")
    assert failed.is_error
    assert "missing is not defined" in failed.text
    assert run("").text


@pytest.mark.parametrize("durable", [False, True])
def test_repeated_call_runs_once(js, bank, durable):
    tool = CodeTool(js.session(tools=bank.tools), durable=durable)
    for turn in "first", "first", "second":
        assert not tool.run("await tools.note({text: 'ran'})", key="call_0", turn=turn).is_error
    assert bank.calls == ["ran", "ran"]


def test_decision_applies_only_to_its_approval(tool, approver, bank):
    first = tool.run(TWO_PAYMENTS)
    approve_elsewhere(approver, first.task_id)
    second = tool.resume(first.task_id)
    assert tool.resume(first.task_id, {first.approvals[0].approval_id: True}) == second
    assert (second.approvals[0].arguments, bank.calls) == ({"cents": 2}, ["start", 1])
    assert '["paid 1","paid 2"]' in tool.resume(first.task_id, {second.approvals[0].approval_id: True}).text
    assert (tool.session.run("paid.length").result, bank.calls) == (2, ["start", 1, 2])


def test_parallel_approvals_are_decided_separately(tool, bank):
    reply = tool.run(PARALLEL_PAYMENTS)
    first, second = reply.approvals
    assert tool.resume(reply.task_id, {second.approval_id: True}).approvals == [first]
    assert bank.calls == [2]
    assert "too much" in tool.resume(reply.task_id, {first.approval_id: "too much " + "é" * 5000}).text
    assert bank.calls == [2]


def test_approval_shows_long_arguments(tool):
    [approval] = tool.run("await tools.pay({cents: 1, memo: 'x'.repeat(50000)})").approvals
    assert approval.arguments["memo"] == "x" * 50000


def test_invalid_resumption_changes_nothing(js, tool, bank):
    reply = tool.run("await tools.pay({cents: 1})")
    approval_id = reply.approvals[0].approval_id
    with pytest.raises(mcp_v8.AccessError, match="approver="):
        CodeTool(tool.session).resume(reply.task_id, {approval_id: True})
    with pytest.raises(TypeError, match="approval_id"):
        tool.resume(reply.task_id, {approval_id: {"approve": False}})
    with pytest.raises(ValueError, match="session that started it"):
        CodeTool(js.session(tools=bank.tools)).resume(reply.task_id)
    assert (tool.resume(reply.task_id), bank.calls) == (reply, [])


def test_unknown_approval_decides_nothing(tool, bank):
    reply = tool.run("await tools.pay({cents: 1})")
    approval_id = reply.approvals[0].approval_id
    for unknown in "a1-1", approval_id.upper(), reply.task_id:
        with pytest.raises(ValueError, match=f"no approval '{unknown}'.*{approval_id}"):
            tool.resume(reply.task_id, {approval_id: True, unknown: False})
    assert bank.calls == []
    denied = tool.resume(reply.task_id, {approval_id: False})
    assert tool.resume(reply.task_id, {approval_id: False}) == denied
    with pytest.raises(ValueError, match="open approvals are: none"):
        tool.resume(reply.task_id, {"a1-1": True})


def test_parallel_calls_lose_no_update(tool):
    tool.run("var count = 0")
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda turn: CodeTool(tool.session).run("await tools.note({text: ''}); await sleep(20); count++", turn=turn), "abc"))
    assert tool.session.run("count").result == 3


def test_no_turn_overtakes_waiting_code(tool):
    reply = tool.run("var receipt = await tools.pay({cents: 1})", turn="first")
    for turn in "first", "second":
        assert "was not run" in tool.run("1", turn=turn).text
    assert not tool.resume(reply.task_id, {reply.approvals[0].approval_id: True}).is_error
    assert tool.session.run("receipt").result == "paid 1"


def test_question(js, tool):
    reply = tool.run("await signal('size', {question: 'Which size?'})")
    assert [question["question"] for question in reply.request["questions"]] == ["Which size?"]
    js.task(reply.task_id).signal("size", "large")
    assert "large" in tool.resume(reply.task_id).text


def test_endless_wait_is_cancelled(js):
    reply = CodeTool(js.session(), durable=True, wait_secs=0.2).run("await sleep('1d')")
    assert (reply.is_error, js.task(reply.task_id).info().status) == (True, "cancelled")
    assert "within 0.2 s" in reply.text


async def test_cancellation_stops_the_task(async_js, monkeypatch):
    async def interrupt() -> None:
        scope.cancel()

    monkeypatch.setattr("mcp_v8._code_task.CANCEL_SECS_MAX", WAIT_SECS)
    session = await async_js.session(tools=[interrupt])
    with anyio.CancelScope() as scope:
        await CodeTool(session, durable=True).run("await tools.interrupt({}); await sleep('1d')")
    assert [task.status async for task in async_js.tasks(session=session.name)] == ["cancelled"]


def test_operator_rule_and_node_restart(tmp_path):
    paths = []

    class Payments(BaseHTTPRequestHandler):
        def do_POST(self):
            paths.append(self.path)
            self.send_response(204)
            self.end_headers()

    with serving(HTTPServer(("127.0.0.1", 0), Payments)) as service:
        host = f"127.0.0.1:{service.server_port}"
        config = tmp_path / "config.toml"
        config.write_text(f'[net.payments]\nhosts = ["{host}"]\napprove = true\n')
        with Node(PROGRAM, "--config", config) as node, mcp_v8.connect(node.url) as js:
            reply = CodeTool(js.session("chat")).run(f"(await fetch('http://{host}/pay', {{method: 'POST'}})).status")
            node.restart()
            assert paths == []
            assert "204" in CodeTool(js.session("chat")).resume(reply.task_id, {reply.approvals[0].approval_id: True}).text
    assert paths == ["/pay"]
