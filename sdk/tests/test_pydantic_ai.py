"""Pydantic AI's workspace suite, and an agent with a scripted model."""

import asyncio
import dataclasses

import mcp_v8
import pytest
from bank import FILE, IMAGE, PARALLEL_PAYMENTS, PNG_BASE64, TWO_PAYMENTS, approve_elsewhere
from mcp_v8.pydantic_ai import Sandbox, code_tool, workspace_ref
from pydantic_ai import Agent, DeferredToolRequests, DeferredToolResults, RunContext, ToolApproved, ToolDenied, UserError
from pydantic_ai.messages import ModelMessagesTypeAdapter, ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel
from pydantic_ai.workspaces import WorkspaceOutputLimitError
from pydantic_ai.workspaces.conformance import WorkspaceBackendSuite
from support import WAIT_SECS, orders

UNSUPPORTED = {
    "test_a_backend_attached_by_ref_reaches_a_detached_process": "processes end with their command",
    "test_cancellation_stops_foreground_work": "a command's files are invisible until it ends",
    "test_destroying_environment_during_command_raises_unavailable": "a command's files are invisible until it ends",
}


class TestSuite(WorkspaceBackendSuite):
    @pytest.fixture
    def backend(self, async_js):
        return Sandbox(async_js)

    @pytest.fixture
    def fresh_backend(self, async_js):
        return lambda: Sandbox(async_js)

    @pytest.fixture
    def attach_backend(self, async_js):
        return lambda ref: Sandbox(async_js, ref)

    @pytest.fixture
    def destroy_environment(self):
        async def destroy(backend):
            await (await backend.session()).delete()

        return destroy


async def test_truncated_output_raises(async_js):
    with pytest.raises(WorkspaceOutputLimitError):
        await Sandbox(async_js).run("head -c 1100000 /dev/zero | tr '\\0' x", shell=True)


async def test_agent_shares_files_between_code_and_workspace(async_js):
    code = "require('fs').writeFileSync('rows', JSON.stringify(await tools.orders({customer: 'c1'})))"
    calls = [ToolCallPart("run_js", {"code": code}), ToolCallPart("read", {})]

    def model(messages, info):
        assert info.function_tools[0].description == mcp_v8.describe(session)
        return ModelResponse([calls.pop(0) if calls else TextPart(messages[-1].parts[0].content)])

    async def read(context: RunContext) -> str:
        return await context.workspace.read_text("rows")

    session = await async_js.session(tools=[orders], persist_tmp=True)
    agent = Agent(FunctionModel(model), tools=[code_tool(session), read])
    result = await agent.run("Go", workspace=Sandbox(async_js, workspace_ref(session)))
    assert result.output == '[{"total":40},{"total":2}]'


class Chat:
    """Runs a model that sends `codes` in one response. Each run gets a new agent and a history that was stored as JSON."""

    def __init__(self, session, approver):
        self.session = session
        self.approver = approver
        self.codes = ()
        self.returns = []
        self.lines = []
        self.options = {}

    def respond(self, messages, _info):
        if len(messages) == 1:
            return ModelResponse([ToolCallPart("run_js", {"code": code}, f"call_{n}") for n, code in enumerate(self.codes)])
        self.returns = [part for message in messages for part in message.parts if part.part_kind == "tool-return"]
        return ModelResponse([TextPart("\n".join(str(part.content) for part in self.returns))])

    def agent(self):
        tool = code_tool(self.session, approver=self.approver, on_output=self.lines.append, **self.options)
        return Agent(FunctionModel(self.respond), tools=[tool], output_type=[str, DeferredToolRequests])

    async def start(self, *codes):
        self.codes = codes
        return await self.agent().run("Go")

    async def answer(self, result, approval, **metadata):
        history = ModelMessagesTypeAdapter.validate_json(result.all_messages_json())
        answers = DeferredToolResults(approvals={"call_0": approval}, metadata={"call_0": metadata})
        return await self.agent().run(message_history=history, deferred_tool_results=answers)

    async def approve(self, result):
        approvals = result.output.metadata["call_0"]["approvals"]
        return await self.answer(result, True, decisions={approval["approval_id"]: True for approval in approvals})


@pytest.fixture
async def chat(node, async_js, bank):
    async with mcp_v8.connect_async(node.url, key=node.approver_key) as approver:
        yield Chat(await async_js.session(tools=bank.tools), approver)


async def test_images_and_files(chat):
    assert (await chat.start(IMAGE, FILE)).all_messages_json()
    image, file = chat.returns
    assert [(content.media_type, content.base64) for content in image.files] == [("image/png", PNG_BASE64)]
    assert file.metadata == {"files": {"report.bin": b"\xff\0"}}


async def test_answer_applies_only_to_the_calls_that_were_shown(chat, approver, bank, caplog):
    chat.options = {"require_decisions": False}
    first = await chat.start(TWO_PAYMENTS, "var overtaken = true")
    approve_elsewhere(approver, first.output.metadata["call_0"]["task_id"])
    for _ in range(2):
        second = await chat.answer(first, True)
        assert [approval["arguments"] for approval in second.output.metadata["call_0"]["approvals"]] == [{"cents": 2}]
    assert "pass `decisions`" not in caplog.text
    output = (await chat.answer(second, True)).output
    assert "pass `decisions`" in caplog.text
    assert '["paid 1","paid 2"]' in output
    assert "was not run" in output
    assert ((await chat.session.run("paid.length")).result, bank.calls) == (2, ["start", 1, 2])


async def test_denied_code_continues(chat, bank):
    first = await chat.start("var log = []; for (const cents of [1, 2, 3]) log.push(await tools.pay({cents}).catch(String)); log")
    output = (await chat.answer(await chat.approve(first), ToolDenied("too much"))).output
    assert (output.count("paid 1"), output.count("too much"), bank.calls) == (1, 2, [1])
    assert (await chat.session.run("log.length")).result == 3


async def test_conversations_with_equal_call_ids(chat, bank):
    for cents in 2, 1:
        result = await chat.start(PARALLEL_PAYMENTS)
        approvals = result.output.metadata["call_0"]["approvals"]
        await chat.answer(result, True, decisions={item["approval_id"]: item["arguments"]["cents"] == cents for item in approvals})
    assert bank.calls == [2, 1]


async def test_started_code_never_starts_again(chat, bank):
    result = await chat.start(TWO_PAYMENTS)
    with pytest.raises(UserError, match="override_args"):
        await chat.answer(result, ToolApproved(override_args={"code": f"{TWO_PAYMENTS};"}))
    prompt, response = result.all_messages()
    with pytest.raises(UserError, match="lacks the metadata"):
        answers = result.output.build_results(approve_all=True)
        await chat.agent().run(message_history=[prompt, ModelResponse(response.parts)], deferred_tool_results=answers)
    # The application was killed before it could store the deferral.
    replayed = await chat.agent().run(message_history=[prompt, dataclasses.replace(response, metadata=None)])
    assert (replayed.output.metadata, bank.calls) == (result.output.metadata, ["start"])


async def test_old_answers_decide_no_later_call(chat, bank):
    chat.options = {"require_decisions": False}
    first = await chat.start(f"console.log('before'); {TWO_PAYMENTS}; console.log('after')")
    request = first.output.metadata["call_0"]
    approval_id = request["approvals"][0]["approval_id"]
    with pytest.raises(UserError, match="outside `decisions`"):
        await chat.answer(first, True, decision={approval_id: False})
    with pytest.raises(UserError, match="no approval 'a1-1'"):
        await chat.answer(first, True, decisions={"a1-1": True})
    history, answers = first.all_messages(), first.output.build_results(approve_all=True)
    for _ in range(2):
        second = await chat.agent().run(message_history=history, deferred_tool_results=answers)
    assert "had no effect" in (await chat.answer(first, False)).output
    # An application that stores only the latest history gets the first answer again.
    for metadata in request, {"decisions": {approval_id: True}}:
        assert (await chat.answer(second, True, **metadata)).output.metadata == second.output.metadata
    assert bank.calls == ["start", 1]
    await chat.answer(second, True)
    assert (bank.calls, chat.lines) == (["start", 1, 2], ["before", "after"])


async def test_required_decisions_make_a_repeat_harmless(chat, bank):
    result = await chat.start(TWO_PAYMENTS)
    decisions = {result.output.metadata["call_0"]["approvals"][0]["approval_id"]: True}
    for _ in range(2):
        with pytest.raises(UserError, match="nothing was approved"):
            await chat.answer(result, True)
        result = await chat.answer(result, True, decisions=decisions)
    assert bank.calls == ["start", 1]


async def test_repeated_denial_still_ends_the_code(chat, approver, bank):
    first = await chat.start("for (const cents of [1, 2]) await tools.pay({cents}).catch(String)")
    task = approver.task(first.output.metadata["call_0"]["task_id"])
    approver.decide(task.info().waiting.approvals[0], approve=False)
    await chat.answer(first, False)
    assert (task.info().status, bank.calls) == ("succeeded", [])


async def test_cancellation_after_an_approval_stops_the_code(chat, async_js, bank, monkeypatch):
    def interrupt(context: mcp_v8.ToolContext):
        call.get_loop().call_soon_threadsafe(call.cancel)
        bank.calls.append(context.cancelled.wait(WAIT_SECS))

    monkeypatch.setattr("mcp_v8._code_task.CANCEL_SECS_MAX", WAIT_SECS)
    chat.session = await async_js.session(tools=[bank.note, mcp_v8.Tool(interrupt, needs_approval=True, with_context=True)])
    first = await chat.start("await tools.interrupt(); await tools.note({text: 'continued'})")
    call = asyncio.create_task(chat.approve(first))
    with pytest.raises(asyncio.CancelledError):
        await call
    assert ([task.status async for task in async_js.tasks(session=chat.session.name)], bank.calls) == (["cancelled"], [True])
