"""Calls a server that wants to know who asks, by the official Python SDK: with a key, and without.

    MCP_V8_TOKEN=mcpv8_… venv/bin/python tests/mcp/access.py http://127.0.0.1:8080

The server may be any, also several behind a balancer; the key has to be one that may run code. Ends with 1 when anything
is not as it should be.
"""

import asyncio
import json
import os
import sys
import urllib.error
import urllib.request
import uuid

from mcp import Client
from mcp.client.streamable_http import create_mcp_http_client, streamable_http_client

CALLS = 12


def refused(url: str) -> None:
    """A client that has no key is told what to do, in the form that the protocol wants."""
    message = b'{"jsonrpc": "2.0", "id": 1, "method": "tools/list"}'
    headers = {"Content-Type": "application/json", "Accept": "application/json, text/event-stream"}
    try:
        urllib.request.urlopen(urllib.request.Request(url, message, headers), timeout=30)
    except urllib.error.HTTPError as error:
        told = error.read().decode()
        assert error.code == 401, (error.code, told)
        assert error.headers["WWW-Authenticate"].startswith("Bearer"), error.headers
        assert "Authorization: Bearer" in told, told
    else:
        sys.exit("it is served without a key")


async def without_key(url: str) -> None:
    """The SDK gives up at once, and does not wait for an answer that never comes."""
    try:
        async with asyncio.timeout(30), Client(url) as client:
            await client.list_tools()
    except TimeoutError:
        sys.exit("without a key the client waits for ever")
    except Exception as error:
        print(f"ok: without a key: {error!r}")
    else:
        sys.exit("the client is served without a key")


async def with_key(url: str, key: str, mode: str) -> None:
    """Each call may come to another node, and all know the key."""
    session = {"session": f"access {uuid.uuid4()}"}
    async with create_mcp_http_client(headers={"Authorization": f"Bearer {key}"}) as http:
        async with Client(streamable_http_client(url, http_client=http), mode=mode) as client:
            tools = [tool.name for tool in (await client.list_tools()).tools]
            assert "run_js" in tools, tools
            for number in range(1, CALLS + 1):
                code = {"code": "globalThis.n = (globalThis.n ?? 0) + 1", **session}
                result = await client.call_tool("run_js", code)
                assert not result.is_error, result
                assert result.structured_content["result"] == number, result
            listed = await client.call_tool("session_list", {"prefix": session["session"]})
            assert len(listed.structured_content["sessions"]) == 1, json.dumps(listed.structured_content)
            await client.call_tool("session_delete", session)
    print(f"ok: {CALLS} calls with a key, {mode}")


async def main(url: str, key: str) -> None:
    refused(url)
    await without_key(url)
    for mode in ["auto", "legacy"]:
        await with_key(url, key, mode)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1].rstrip("/") + "/mcp?replies=structured", os.environ["MCP_V8_TOKEN"]))
