"""The code tool of the example for the OpenAI Agents SDK."""

import json
import runpy

import mcp_v8
from agents.tool_context import ToolContext
from bank import IMAGE, PNG_BASE64
from support import PROGRAM, ROOT


async def test_each_call_is_decided_and_images_pass(bank):
    shown = []

    async def ask(call):
        shown.append(call.arguments["cents"])
        return shown[-1] == 2

    example = runpy.run_path(ROOT / "sdk/python/examples/openai_agents.py")
    arguments = json.dumps({"code": f"for (const cents of [1, 2]) await tools.pay({{cents}}).catch(String); {IMAGE}"})
    async with mcp_v8.local_async(binary=PROGRAM, verify_states=False) as js:
        tool = await example["code_tool"](await js.session(tools=bank.tools), ask)
        _, image = await tool.on_invoke_tool(ToolContext(None, tool_name=tool.name, tool_call_id="1", tool_arguments=arguments), arguments)
    assert (shown, bank.calls, image.image_url) == ([1, 2], [2], f"data:image/png;base64,{PNG_BASE64}")
