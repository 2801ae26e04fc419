# /// script
# requires-python = ">=3.11"
# dependencies = ["mcp-v8-client", "pydantic-ai-slim[anthropic,openai]~=2.84"]
# [tool.uv.sources]
# mcp-v8-client = { path = "../../sdk/python", editable = true }
# ///
"""A support agent whose refunds wait for approval. Kill it while it waits, and start it again."""

import asyncio
import contextlib
import os
from pathlib import Path

import mcp_v8
from mcp_v8.pydantic_ai import code_tool
from model import choose_model
from pydantic_ai import Agent, DeferredToolRequests
from pydantic_ai.messages import ModelMessage, ModelMessagesTypeAdapter
from shop import Shop

DATA = Path("refunds-data")
CONVERSATION = DATA / "conversation.json"
PROMPT = "Customer c1 has received damaged goods. Refund each damaged order in full, and say what you did."


def load() -> list[ModelMessage]:
    return ModelMessagesTypeAdapter.validate_json(CONVERSATION.read_bytes()) if CONVERSATION.exists() else []


def save(messages: list[ModelMessage]) -> None:
    draft = CONVERSATION.with_suffix(".draft")
    with draft.open("wb") as file:
        file.write(ModelMessagesTypeAdapter.dump_json(messages))
        file.flush()
        os.fsync(file.fileno())
    draft.replace(CONVERSATION)


async def converse(agent: Agent[object, str | DeferredToolRequests]) -> str | DeferredToolRequests:
    """Continues the stored conversation until the model answers or its code waits."""
    history = load()
    async with agent.iter(None if history else PROMPT, message_history=history) as run:
        async for node in run:
            # A response is stored before its code starts, so that a restart continues that code.
            if Agent.is_call_tools_node(node):
                save(run.all_messages())
    assert run.result
    save(run.result.all_messages())
    return run.result.output


async def wait_for_decisions(js: mcp_v8.AsyncClient, requests: DeferredToolRequests) -> None:
    for request in requests.metadata.values():
        for approval in request["approvals"]:
            print(f"Waiting for approval: {approval['tool']} {approval['arguments']}")
        print(f"Decide in the console: {js.console_url()}", flush=True)
        while (await js.task(request["task_id"]).info()).needs_input:
            await asyncio.sleep(0.5)


async def main() -> None:
    DATA.mkdir(exist_ok=True)
    shop = Shop(DATA / "ledger.txt")
    async with mcp_v8.local_async(DATA / "node") as js:
        session = await js.session("support", tools=[shop.orders, mcp_v8.Tool(shop.refund, needs_approval=True)])
        agent = Agent(choose_model(), tools=[code_tool(session)], output_type=[str, DeferredToolRequests])
        while isinstance(output := await converse(agent), DeferredToolRequests):
            await wait_for_decisions(js, output)
    print(output)
    print(f"Delete {DATA} to start over.")


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(main())
