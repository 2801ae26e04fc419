"""LangChain's sandbox suite, and a deep agent with a scripted model."""

import asyncio

import mcp_v8
import pytest
from bank import FILE, IMAGE, PARALLEL_PAYMENTS, PNG_BASE64, TWO_PAYMENTS, approve_elsewhere
from deepagents import create_deep_agent
from deepagents.backends import CompositeBackend
from deepagents.middleware.summarization import SummarizationMiddleware
from langchain.agents import create_agent
from langchain_core.language_models.fake_chat_models import GenericFakeChatModel
from langchain_core.messages import AIMessage
from langchain_tests.integration_tests import SandboxIntegrationTests
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.config import get_stream_writer
from langgraph.func import entrypoint
from langgraph.func import task as graph_task
from langgraph.types import Command, RetryPolicy
from langgraph.types import interrupt as graph_interrupt
from mcp_v8.deepagents import Sandbox, code_tool
from support import WAIT_SECS, orders

THREAD = {"configurable": {"thread_id": "chat"}}
KNOWN_FAILURES = dict.fromkeys(
    [
        "test_glob",
        "test_glob_basic_pattern",
        "test_glob_hidden_files_explicitly",
        "test_glob_with_character_class",
        "test_glob_with_directories",
        "test_glob_with_question_mark",
        "test_write_existing_file_fails",
    ],
    "deepagents' BaseSandbox also fails this test on a local shell",
)


class TestSuite(SandboxIntegrationTests):
    @pytest.fixture(scope="class")
    @classmethod
    def sandbox(cls, node):
        with mcp_v8.connect(node.url, key=node.key) as js:
            session = js.session()
            # The suite runs `python`, which Debian lacks.
            session.bash('mkdir ~/bin && ln -s "$(command -v python3)" ~/bin/python && export PATH=~/bin:$PATH', check=True)
            yield Sandbox(session)


class ScriptedModel(GenericFakeChatModel):
    def bind_tools(self, tools, **options):
        return self


def test_agent_shares_files_between_code_and_commands(js):
    session = js.session(tools=[orders])
    calls = [
        ("run_js", {"code": "await tools.order()"}),
        ("run_js", {"code": "require('fs').writeFileSync('rows', JSON.stringify(await tools.orders({customer: 'c1'})))"}),
        ("execute", {"command": "cat rows"}),
        ("execute", {"command": "sleep 60", "timeout": 1}),
    ]
    turns = [AIMessage("", tool_calls=[{"name": name, "args": args, "id": str(n)}]) for n, (name, args) in enumerate(calls)]
    agent = create_deep_agent(ScriptedModel(messages=iter([*turns, "Done."])), tools=[code_tool(session)], backend=Sandbox(session))
    mistake, written, read, slow = (message for message in agent.invoke({"messages": "Go"})["messages"] if message.type == "tool")
    assert (mistake.status, written.status) == ("error", "success")
    assert '[{"total":40},{"total":2}]' in read.content
    assert "124" in slow.content


def scripted(*turns):
    """A model whose turns are texts or lists of calls. A call is code, or a tool's name and arguments. Call ids repeat."""

    def response(calls):
        named = [("run_js", {"code": call}) if isinstance(call, str) else call for call in calls]
        return AIMessage("", tool_calls=[{"name": name, "args": args, "id": f"call_{n}"} for n, (name, args) in enumerate(named)])

    return ScriptedModel(messages=iter([*(turn if isinstance(turn, str) else response(turn) for turn in turns), "Done."]))


def results(state):
    return [message for message in state["messages"] if message.type == "tool"]


def request_of(state):
    [interrupt] = state["__interrupt__"]
    return interrupt.value


def answer(state, *decisions):
    approval_ids = [approval["approval_id"] for approval in request_of(state)["approvals"]]
    return Command(resume={"decisions": dict(zip(approval_ids, decisions, strict=True))})


def test_large_result_is_offloaded(js):
    path = "/tmp/large_tool_results/call_0"
    reads = [("read_file", {"file_path": path, "offset": 30000, "limit": 1}), ("execute", {"command": f"grep -x 31234 {path}"})]
    model = scripted([("execute", {"command": "seq 1 60000"})], [*reads, ("write_file", {"file_path": "/report.md", "content": "x"})])
    sandbox = Sandbox(js.session())
    large, page, found, refused = results(create_deep_agent(model, backend=sandbox).invoke({"messages": "Go"}))
    assert len(large.content) < 2000
    assert path in large.content
    assert "30001" in page.content
    assert "31234" in found.content
    assert "Use /workspace/report.md" in refused.content
    with pytest.warns(UserWarning, match="artifacts_root"):
        CompositeBackend(sandbox, {}).write("/large_tool_results/call_0", "x")


async def test_summaries_store_the_history(js):
    session = js.session()
    summaries = SummarizationMiddleware(scripted("Summary."), backend=Sandbox(session), trigger=("messages", 3), keep=("messages", 1))
    agent = create_agent(scripted("One.", "Two."), middleware=[summaries], checkpointer=InMemorySaver())
    for text in "apples", "pears", "plums":
        await agent.ainvoke({"messages": text}, THREAD)
    history = session.bash("cat /tmp/conversation_history/*.md", check=True).stdout
    assert b"apples" in history
    assert b"pears" in history


def test_images_and_files(js):
    tool = code_tool(js.session())
    image, file = results(create_agent(scripted([IMAGE, FILE]), [tool]).invoke({"messages": "Go"}))
    assert image.content_blocks[1] == {"type": "image", "mime_type": "image/png", "base64": PNG_BASE64}
    assert file.artifact == {"files": {"report.bin": b"\xff\0"}}
    assert list(tool.args) == ["code"]
    assert "42" in tool.invoke({"code": "6 * 7"})


def test_code_continues_from_a_stored_checkpoint(js, approver, bank, tmp_path):
    session = js.session()

    def invoke(value, *turns):
        tool = code_tool(js.session(session.name, tools=bank.tools), approver=approver)
        with SqliteSaver.from_conn_string(str(tmp_path / "checkpoints")) as checkpointer:
            return create_agent(scripted(*turns), [tool], checkpointer=checkpointer).invoke(value, THREAD)

    first = invoke({"messages": "Go"}, [TWO_PAYMENTS])
    assert "approval_id" in request_of(invoke(Command(resume=True)))["error"]
    assert "no approval 'a1-1'" in request_of(invoke(Command(resume={"decisions": {"a1-1": True}})))["error"]
    second = invoke(answer(first, True))
    for repeat in answer(first, True), None:
        assert request_of(invoke(repeat)) == request_of(second)
    assert bank.calls == ["start", 1]
    approve_elsewhere(approver, request_of(second)["task_id"])
    assert '["paid 1","paid 2"]' in results(invoke(Command(resume={"decisions": {}})))[0].content
    assert (session.run("paid.length").result, bank.calls) == (2, ["start", 1, 2])


async def test_conversations_with_equal_call_ids(js, approver, bank):
    tool = code_tool(js.session(tools=bank.tools), approver=approver)
    model = scripted([PARALLEL_PAYMENTS], [PARALLEL_PAYMENTS], "Done.", "Done.", [PARALLEL_PAYMENTS], "Done.")
    agent = create_agent(model, [tool], checkpointer=InMemorySaver())
    early_thread, late_thread = ({"configurable": {"thread_id": name}} for name in ("early", "late"))
    first = await agent.ainvoke({"messages": "Go"}, THREAD)
    assert "was not run" in results(await agent.ainvoke({"messages": "Go"}, early_thread))[0].content
    assert "too much" in results(await agent.ainvoke(answer(first, True, "too much"), THREAD))[0].content
    late = await agent.ainvoke({"messages": "Go"}, late_thread)
    await agent.ainvoke(answer(late, False, True), late_thread)
    assert bank.calls == [1, 2]


def test_parallel_calls_do_not_overtake_waiting_code(js, approver, bank):
    session = js.session(tools=bank.tools)
    later_calls = [
        "var after = 1",
        ("execute", {"command": "touch a"}),
        ("ls", {"path": "/workspace"}),
        ("grep", {"pattern": "a", "path": "/workspace"}),
        ("glob", {"pattern": "a", "path": "/workspace"}),
        ("read_file", {"file_path": "/workspace/a"}),
        ("write_file", {"file_path": "/workspace/a", "content": ""}),
    ]
    model = scripted(["var before = 1", "var receipt = await tools.pay({cents: 1})", *later_calls])
    agent = create_deep_agent(model, [code_tool(session, approver=approver)], backend=Sandbox(session), checkpointer=InMemorySaver())
    in_order = {**THREAD, "max_concurrency": 1}
    state = agent.invoke(answer(agent.invoke({"messages": "Go"}, in_order), True), in_order)
    assert ["was not run" in message.content for message in results(state)] == [False, False] + [True] * len(later_calls)
    assert session.run("[before, receipt, typeof after]").result == [1, "paid 1", "undefined"]


def test_subagent_does_not_restart_a_deleted_task(js, approver, bank):
    model = scripted([("task", {"description": "Pay", "subagent_type": "general-purpose"})], [TWO_PAYMENTS])
    agent = create_deep_agent(model, [code_tool(js.session(tools=bank.tools), approver=approver)], checkpointer=InMemorySaver())
    state = agent.invoke(answer(agent.invoke({"messages": "Go"}, THREAD), True), THREAD)
    task = js.task(request_of(state)["task_id"])
    task.cancel(force=True)
    task.delete()
    with pytest.raises(mcp_v8.NotFoundError):
        agent.invoke(answer(state, True), THREAD)
    assert bank.calls == ["start", 1]


def test_state_update_does_not_restart_the_code(js, approver, bank):
    tool = code_tool(js.session(tools=bank.tools), approver=approver)
    agent = create_agent(scripted([TWO_PAYMENTS]), [tool], checkpointer=InMemorySaver())
    first = agent.invoke({"messages": "Go"}, THREAD)
    agent.update_state(THREAD, {"messages": []}, as_node="model")
    assert (request_of(agent.invoke(None, THREAD)), bank.calls) == (request_of(first), ["start"])


def test_replay_of_an_old_checkpoint_decides_no_later_call(js, approver, bank):
    tool = code_tool(js.session(tools=bank.tools), approver=approver)
    agent = create_agent(scripted([TWO_PAYMENTS]), [tool], checkpointer=InMemorySaver())
    first = agent.invoke({"messages": "Go"}, THREAD)
    checkpoint = agent.get_state(THREAD).config
    second = agent.invoke(answer(first, True), THREAD)
    for replay in answer(first, True), answer(first, False), None:
        assert request_of(agent.invoke(replay, checkpoint)) == request_of(second)
    assert bank.calls == ["start", 1]


@pytest.mark.parametrize("form", ["task", "awaited task", "async task", "subgraph"])
async def test_tasks_and_subgraphs_run_for_each_call(js, approver, form):
    attempts = []
    retried = graph_task(retry_policy=RetryPolicy(initial_interval=0, jitter=False))

    def charge(cents):
        attempts.append(cents)
        if len(attempts) == 1:
            raise ConnectionError
        return cents

    async def charge_async(cents):
        return charge(cents)

    def pay(cents):
        return retried(charge)(cents).result()

    async def pay_async(cents):
        return await retried(charge_async if form == "async task" else charge)(cents)

    subgraph = entrypoint(checkpointer=InMemorySaver())(pay)
    function = {"task": pay, "subgraph": lambda cents: subgraph.invoke(cents)}.get(form, pay_async)
    tool = code_tool(js.session(tools=[mcp_v8.Tool(function, name="pay", needs_approval=True)]), approver=approver)
    agent = create_agent(scripted(["[await tools.pay({cents: 1}), await tools.pay({cents: 2})]"]), [tool], checkpointer=InMemorySaver())
    state = agent.invoke(answer(agent.invoke({"messages": "Go"}, THREAD), True), THREAD)
    state = await agent.ainvoke(answer(state, True), THREAD)
    assert (results(state)[0].content, attempts) == ("Result:\n[1,2]", [1, 1, 2])


def test_interrupt_in_a_tool_does_not_get_the_answer_to_an_approval(js, approver, bank):
    def wipe():
        bank.calls.append(graph_interrupt("Delete everything?"))

    tool = code_tool(js.session(tools=[*bank.tools, wipe]), approver=approver)
    agent = create_agent(scripted([f"{TWO_PAYMENTS}; await tools.wipe()"]), [tool], checkpointer=InMemorySaver())
    state = agent.invoke(answer(agent.invoke({"messages": "Go"}, THREAD), True), THREAD)
    approve_elsewhere(approver, request_of(state)["task_id"])
    assert "can't use interrupt" in results(agent.invoke(answer(state, False), THREAD))[0].content
    assert bank.calls == ["start", 1, 2]


@pytest.mark.parametrize("durable", [False, True])
async def test_output_can_go_to_the_custom_stream(js, durable):
    tool = code_tool(js.session(), durable=durable, on_output=lambda line: get_stream_writer()(line))
    agent = create_agent(scripted(["console.log('a'); console.log('b')"]), [tool])
    assert [line async for line in agent.astream({"messages": "Go"}, stream_mode="custom")] == ["a", "b"]


@pytest.mark.parametrize("durable", [False, True])
async def test_cancelling_ainvoke_stops_the_code(js, bank, durable, monkeypatch):
    def interrupt(context):
        call.get_loop().call_soon_threadsafe(call.cancel)
        bank.calls.append(context.cancelled.wait(WAIT_SECS))

    for module in "_execution", "_code_task":
        monkeypatch.setattr(f"mcp_v8.{module}.CANCEL_SECS_MAX", WAIT_SECS)
    tool = code_tool(js.session(tools=[bank.note, mcp_v8.Tool(interrupt, with_context=True)]), durable=durable)
    agent = create_agent(scripted(["await tools.interrupt().catch(String); await tools.note({text: 'continued'})"] * 2), [tool])
    call = asyncio.create_task(agent.ainvoke({"messages": "Go"}))
    with pytest.raises(asyncio.CancelledError):
        await call
    assert "42" in await tool.ainvoke({"code": "6 * 7"})
    assert bank.calls == [True]


async def test_cancellation_stops_a_command(node, monkeypatch):
    def cancel(response):
        if b"sleep" in response.request.content:
            call.get_loop().call_soon_threadsafe(call.cancel)

    monkeypatch.setattr("mcp_v8._execution.CANCEL_SECS_MAX", WAIT_SECS)
    with mcp_v8.connect(node.url, key=node.key, event_hooks={"response": [cancel]}) as js:
        sandbox = Sandbox(js.session())
        call = asyncio.create_task(sandbox.aexecute("sleep 25; touch continued"))
        with pytest.raises(asyncio.CancelledError):
            await call
        assert (await sandbox.aexecute("ls")).output == ""
