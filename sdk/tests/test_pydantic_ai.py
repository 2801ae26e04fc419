"""Pydantic AI's workspace suite, and an agent with a scripted model."""

import pytest
from mcp_v8.pydantic_ai import Sandbox, code_tool, workspace_ref
from pydantic_ai import Agent, RunContext
from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel
from pydantic_ai.workspaces import WorkspaceOutputLimitError
from pydantic_ai.workspaces.conformance import WorkspaceBackendSuite
from support import orders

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
        assert "await tools.orders(args)\nLists a customer's orders." in info.function_tools[0].description
        return ModelResponse([calls.pop(0) if calls else TextPart(messages[-1].parts[0].content)])

    async def read(context: RunContext) -> str:
        return await context.workspace.read_text("rows")

    session = await async_js.session(tools=[orders], persist_tmp=True)
    agent = Agent(FunctionModel(model), tools=[code_tool(session), read])
    result = await agent.run("Go", workspace=Sandbox(async_js, workspace_ref(session)))
    assert result.output == '[{"total":40},{"total":2}]'
