"""LangChain's sandbox suite, and a deep agent with a scripted model."""

import mcp_v8
import pytest
from deepagents import create_deep_agent
from langchain_core.language_models.fake_chat_models import GenericFakeChatModel
from langchain_core.messages import AIMessage
from langchain_tests.integration_tests import SandboxIntegrationTests
from mcp_v8.deepagents import Sandbox, code_tool
from support import orders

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
            session = js.session(persist_tmp=True)
            # The suite runs `python`, which Debian lacks.
            session.bash('mkdir ~/bin && ln -s "$(command -v python3)" ~/bin/python && export PATH=~/bin:$PATH', check=True)
            yield Sandbox(session)


class ScriptedModel(GenericFakeChatModel):
    def bind_tools(self, tools, **options):
        return self


def test_agent_shares_files_between_code_and_commands(js):
    session = js.session(tools=[orders], persist_tmp=True)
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
