"""While a model's code runs, the application gets its output and the ids of its calls, and can stop it."""

import asyncio
import sys
import threading

import mcp_v8
import pytest
from bank import approve_elsewhere
from mcp_v8 import CodeTool, Tool, ToolContext
from support import WAIT_SECS, output_of

# A separate process, because Python reports the abandoned coroutines whenever it collects them.
ABANDONING_APPLICATION = """
import asyncio, sys, mcp_v8
mcp_v8._execution.CANCEL_SECS_MAX = mcp_v8._code_task.CANCEL_SECS_MAX = 180
js = mcp_v8.connect_async(sys.argv[1], key=sys.argv[2])

async def hang():
    loop.stop()
    await asyncio.Event().wait()

for durable, closes in (False, True), (True, False):
    tool = mcp_v8.CodeTool(asyncio.run(js.session(tools=[hang])), durable=durable)
    loop = asyncio.new_event_loop()
    abandoned = [loop.create_task(tool.run("await tools.hang().catch(String); globalThis.continued = 1")) for _ in range(2)]
    loop.run_forever()
    if closes:
        loop.close()
    print(asyncio.run(asyncio.wait_for(tool.run("'is ' + typeof continued"), 25)).text)
"""


@pytest.fixture(autouse=True)
def patient_cancellation(monkeypatch):
    for module in "_execution", "_code_task", "_task_call":
        monkeypatch.setattr(f"mcp_v8.{module}.CANCEL_SECS_MAX", WAIT_SECS)


def test_context_identifies_the_call(js):
    def ids(call: ToolContext):
        return [call.call_id, call.task_id, call.execution_id]

    session = js.session(tools=[Tool(ids, with_context=True)])
    run = session.run("[await tools.ids(), await tools.ids({call: {call_id: '9'}}).catch(error => error.code)]")
    assert run.result == [["1", None, run.execution_id], "invalid_arguments"]
    task = session.start_task("[await tools.ids(), await tools.ids()]")
    first, second = task.result(WAIT_SECS)
    assert first[0] != second[0]
    assert first[1:] == second[1:] == [task.id, None]
    with pytest.raises(TypeError, match="with_context=True"):
        Tool(ids)
    with pytest.raises(TypeError, match="exactly one parameter"):
        Tool(lambda cents: cents, with_context=True)


@pytest.mark.parametrize("durable", [False, True])
def test_output_arrives_while_the_code_runs(js, bank, durable):
    tool = CodeTool(js.session(tools=bank.tools), durable=durable)
    tool.run("console.log('é'); await tools.note({text: 'call'}); console.log(''); console.log('end')", on_output=bank.calls.append)
    assert bank.calls == ["é", "call", "", "end"]


def test_resume_delivers_only_new_lines(js, approver, bank):
    lines = []
    session = js.session(tools=bank.tools)
    code = "console.log(0); for (const cents of [1, 2]) console.log(await tools.pay({cents}))"
    reply = CodeTool(session).run(code, on_output=lines.append)
    restarted = CodeTool(session, approver=approver)
    restarted.resume(reply.task_id, {reply.approvals[0].approval_id: True}, on_output=lines.append)
    approve_elsewhere(approver, reply.task_id)
    js.task(reply.task_id, tools=bank.tools).result(WAIT_SECS)
    for _ in range(2):
        restarted.resume(reply.task_id, on_output=lines.append)
        assert lines == ["0", "paid 1", "paid 2"]


def test_failure_of_the_callback_stops_the_task(js):
    def fail(line):
        raise TimeoutError(line)

    session = js.session()
    with pytest.raises(TimeoutError, match="started"):
        CodeTool(session, durable=True).run("console.log('started'); await sleep('1d')", key="call", on_output=fail)
    assert [task.status for task in js.tasks(session=session.name)] == ["cancelled"]


async def test_cancellation_during_the_creation_stops_the_task(node):
    async def cancel(response):
        if (response.request.method, response.url.path) == ("POST", "/api/tasks"):
            call.cancel()
            await asyncio.sleep(0)

    async with mcp_v8.connect_async(node.url, key=node.key, event_hooks={"response": [cancel]}) as js:
        session = await js.session()
        call = asyncio.create_task(CodeTool(session, durable=True).run("await sleep('1d')"))
        with pytest.raises(asyncio.CancelledError):
            await call
        assert [task.status async for task in js.tasks(session=session.name)] == ["cancelled"]


@pytest.mark.parametrize(("is_async", "name"), [(False, "coroutine"), (False, "cooperative"), (True, "coroutine"), (True, "blocking")])
async def test_wait_secs_ends_a_call_that_never_returns(js, async_js, is_async, name, monkeypatch):
    started, released = threading.Event(), threading.Event()
    outcomes = []

    class DeadlineAtCall(mcp_v8._transport.Deadline):
        def has_passed(self):
            return started.is_set() and self.end != float("inf")

    async def coroutine():
        started.set()
        outcomes.append(await asyncio.sleep(WAIT_SECS))

    def blocking():
        started.set()
        outcomes.append(released.wait(WAIT_SECS))

    def cooperative(context: ToolContext):
        started.set()
        outcomes.append(context.cancelled.wait(WAIT_SECS))

    monkeypatch.setattr("mcp_v8._code_task.Deadline", DeadlineAtCall)
    tools = [coroutine, blocking, Tool(cooperative, with_context=True)]
    session = await async_js.session(tools=tools) if is_async else js.session(tools=tools)
    reply = CodeTool(session, durable=True).run(f"await tools.{name}().catch(String)")
    assert (await reply if is_async else reply).text.startswith("The code was cancelled")
    assert outcomes == ([True] if name == "cooperative" else [])
    released.set()


def test_abandoned_call_does_not_block_the_session(node):
    assert output_of(sys.executable, "-c", ABANDONING_APPLICATION, node.url, node.key).count("is undefined") == 2
