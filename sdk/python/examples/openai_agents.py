"""An agent of the OpenAI Agents SDK that writes code to call the application's functions. It needs OPENAI_API_KEY."""

import asyncio
from collections.abc import Awaitable, Callable

import mcp_v8
from agents import Agent, FunctionTool, Runner, ToolOutputImage, ToolOutputText, function_tool
from mcp_v8.models import Approval


def orders(customer: str) -> list[dict[str, int]]:
    """Lists a customer's orders. Each has an `id` and a `total` in dollars."""
    return [{"id": 1, "total": 40}, {"id": 2, "total": 2}] if customer == "c1" else []


def refund(order: int) -> str:
    """Refunds an order."""
    return f"refunded {order}"


async def ask_in_terminal(call: Approval) -> bool:
    action = "Allow" if call.kind == "call" else "It may have run already. Repeat"
    return await asyncio.to_thread(input, f"{action} {call.tool} {call.arguments}? [y/N] ") == "y"


async def code_tool(session: mcp_v8.AsyncSession, ask: Callable[[Approval], Awaitable[bool]]) -> FunctionTool:
    tool = mcp_v8.CodeTool(session)

    # The SDK's `needs_approval` pauses only before a tool starts, so it can't show the calls that the code will make.
    @function_tool(name_override=tool.name, description_override=await tool.describe())
    async def run_code(code: str) -> str | list[ToolOutputText | ToolOutputImage]:
        reply = await tool.run(code)
        while reply.approvals:
            reply = await tool.resume(reply.task_id, {call.approval_id: await ask(call) for call in reply.approvals})
        images = [ToolOutputImage(image_url=f"data:{image.media_type};base64,{image.base64}") for image in reply.images]
        return [ToolOutputText(text=reply.text), *images] if images else reply.text

    return run_code


async def main() -> None:
    async with mcp_v8.local_async() as js:
        session = await js.session(tools=[orders, mcp_v8.Tool(refund, needs_approval=True)])
        run_js = await code_tool(session, ask_in_terminal)
        result = Runner.run_streamed(Agent(name="Analyst", tools=[run_js]), "How much has customer c1 spent?")
        async for event in result.stream_events():
            if event.type == "run_item_stream_event" and event.name == "tool_called":
                print("Running code...")
        print(result.final_output)


if __name__ == "__main__":
    asyncio.run(main())
