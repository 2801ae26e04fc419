"""Python runs through both libraries and the framework adapters."""

import asyncio
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import mcp_v8
from mcp_v8 import deepagents, pydantic_ai
from pydantic_ai import Agent
from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel

from tests.product.python import fixtures
from tests.product.python.client import REQUEST_TIMEOUT_SECS

SUM = "sum(row['total'] for row in tools.orders(customer='c1'))"


def orders(customer: str) -> list[dict]:
    return [{"customer": customer, "total": 40}, {"customer": customer, "total": 2}]


class LibraryTest(fixtures.PythonTest):
    def connect(self, user):
        return self.enterContext(mcp_v8.connect(user.url, key=user.key))

    def test_session(self):
        client = self.connect(self.alice)
        self.assertIn("pandas", client.python_packages())
        session = client.session(self.session, language="python", tools=[orders])
        session.files.write("a", "text")
        self.assertEqual(session.run("import sys; open('a').read(), 'pandas' in sys.modules").result, ["text", True])
        session.run(f"total = {SUM}")
        self.assertEqual(session.fork().run("total // 2").result, 21)
        self.assertEqual(session.run("7 // 2", language="javascript").result, 7)
        self.assertEqual(session.bash("cat a").stdout, b"text")
        task = client.session(self.session, language="python").start_task("total // 6").wait()
        self.assertEqual((task.language, task.report.result), ("python", 7))
        with self.assertRaises(mcp_v8.RunError) as raised:
            client.run("assert 1 in {2}", language="python")
        self.assertEqual(str(raised.exception), "AssertionError:  (line 1)")

    def test_code_tool_waits_for_approval(self):
        tool = mcp_v8.CodeTool(self.connect(self.alice).session(language="python"), approver=self.connect(self.admin))
        reply = tool.run("tools.shop.pay(invoice='library')['done']")
        self.assertEqual(tool.resume(reply.task_id, {reply.approvals[0].approval_id: True}).text, "Result:\npay")

    def test_langgraph(self):
        tool = deepagents.code_tool(self.connect(self.alice).session(language="python", tools=[orders]), durable=False)
        self.assertEqual(tool.name, "run_python")
        self.assertRegex(tool.description, r"(?s)^Runs Python.*keyword arguments.*orders")
        self.assertEqual(tool.invoke({"code": SUM}), "Result:\n42")

    def test_pydantic_ai(self):
        def model(messages, _):
            return ModelResponse(
                [TextPart(messages[-1].parts[0].content) if messages[1:] else ToolCallPart("run_python", {"code": "7 // 2"})]
            )

        async def run(user):
            async with mcp_v8.connect_async(user.url, key=user.key) as client:
                session = await pydantic_ai.Sandbox(client, language="python").session()
                return await Agent(FunctionModel(model), tools=[pydantic_ai.code_tool(session)]).run("Divide")

        self.assertEqual(asyncio.run(run(self.alice)).output, "Result:\n3")

    def test_local_node_and_typescript(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        data = shutil.copytree(fixtures.prepared_data(()), directory / "data", ignore=shutil.ignore_patterns("*.sock"))
        config = directory / "config.toml"
        config.write_text(fixtures.python_config([]) + "enabled = false\n")
        with mcp_v8.local(data, binary=fixtures.program(), config=config, python=True, verify_states=False) as client:
            self.assertEqual(client.run("7 // 2", language="python").result, 3)
            script = Path(__file__).with_name("library.mjs")
            command = [sys.executable, "-m", "deno", "run", "--allow-all", script, data, fixtures.program(), config]
            environment = os.environ | {"DENO_DIR": str(directory / "deno"), "DENO_NO_UPDATE_CHECK": "1"}
            subprocess.run(command, env=environment, check=True, timeout=REQUEST_TIMEOUT_SECS)
            self.assertEqual(client.get_session("typescript", language="python").run("n").result, 42)
