"""An MCP server on stdio. Its tool `wait` returns `{"ms": N}` after N milliseconds."""

import asyncio
import json
import sys
from pathlib import Path

RESULTS = {
    "initialize": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": {"name": "slow", "version": "1"}},
    "tools/list": {"tools": [{"name": "wait", "inputSchema": {"type": "object", "properties": {"ms": {"type": "number"}}}}]},
    "ping": {},
}


def config_flag(directory: Path, other_tables: str = "") -> str:
    """Writes a configuration file that offers the tool as `tools.slow.wait`, and returns the flag that loads it."""
    file = directory / "slow-tool.toml"
    file.write_text(f"[mcp_servers.slow]\ncommand = {json.dumps(sys.executable)}\nargs = {json.dumps([__file__])}\n{other_tables}")
    return f"--config={file}"


def reply(request_id: object, field: str, value: object) -> None:
    print(json.dumps({"jsonrpc": "2.0", "id": request_id, field: value}), flush=True)


async def serve() -> None:
    loop = asyncio.get_running_loop()
    lines = asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async for line in lines:
        request = json.loads(line)
        if request["method"] == "tools/call":
            arguments = request["params"]["arguments"]
            result = {"content": [{"type": "text", "text": json.dumps(arguments)}]}
            loop.call_later(arguments["ms"] / 1000, reply, request["id"], "result", result)
        elif request["method"] in RESULTS:
            reply(request["id"], "result", RESULTS[request["method"]])
        elif "id" in request:
            reply(request["id"], "error", {"code": -32601, "message": "unknown method"})


if __name__ == "__main__":
    asyncio.run(serve())
