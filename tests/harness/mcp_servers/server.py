#!/usr/bin/env python3
"""An MCP server on stdio for the tests of tool calls: server.py DIRECTORY [EXTRA_TOOL]...

It appends each call and each cancellation to DIRECTORY/log. While DIRECTORY/hold exists, `pay` and `read_item` do not reply.
"""

import json
import sys
from pathlib import Path

DIRECTORY = Path(sys.argv[1])


def tool(name, description, required=(), read_only=False, **fields):
    schema = {"type": "object", "properties": {name: {"type": kind} for name, kind in fields.items()}, "required": list(required)}
    return {"name": name, "description": description, "inputSchema": schema, "annotations": {"readOnlyHint": read_only}}


TOOLS = [
    tool("get-sum", "Adds two numbers.", ["first", "second"], first="number", second="number"),
    tool("reply", "Returns the given result unchanged.", ["result"], result="object"),
    tool("hang", "Never replies."),
    tool("read_item", "Reads an item from the inventory.", read_only=True, item_id="string"),
    tool("pay", "Pays an invoice.", ["invoice"], invoice="string"),
    tool("delete-item", "Deletes an item.", ["item_id"], item_id="string"),
    *(tool(name, "Returns its name.") for name in sys.argv[2:]),
]


def log(line):
    with (DIRECTORY / "log").open("a") as file:
        print(line, file=file)


def call(name, arguments):
    is_held = name == "hang" or (name in ("pay", "read_item") and (DIRECTORY / "hold").exists())
    log(f"{name} {json.dumps(arguments)}")
    if is_held:
        return None
    if name == "reply":
        return arguments["result"]
    value = arguments["first"] + arguments["second"] if name == "get-sum" else {"done": name}
    return {"content": [{"type": "text", "text": json.dumps(value)}]}


def respond(method, params):
    if method == "initialize":
        info = {"name": "shop", "version": "1"}
        return {"result": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": info}}
    if method == "tools/list":
        return {"result": {"tools": TOOLS}}
    if method == "tools/call":
        result = call(params["name"], params.get("arguments", {}))
        return None if result is None else {"result": result}
    return {"error": {"code": -32601, "message": "Method not found"}}


for line in sys.stdin:
    message = json.loads(line)
    if message.get("method") == "notifications/cancelled":
        log("cancelled")
    elif "id" in message and (response := respond(message["method"], message.get("params", {}))):
        print(json.dumps({"jsonrpc": "2.0", "id": message["id"], **response}), flush=True)
