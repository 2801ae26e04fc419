"""A stdio MCP server that records every call in DIRECTORY/calls.jsonl: tool_server.py DIRECTORY NAME

Creating DIRECTORY/NAME.hold forces a slow start. The running servers of that name exit. The next one renames the file to
NAME.held-by-NODE, and lists its tools only when that file has been deleted.
"""

import contextlib
import json
import os
import sys
import threading
import time
from pathlib import Path
from typing import Any


class ToolServer:
    def __init__(self, directory: Path, name: str) -> None:
        self.directory = directory
        self.node = os.environ["NEMESIS_NODE"]
        self.hold = directory / f"{name}.hold"
        self.held = directory / f"{name}.held-by-{self.node}"
        (directory / f"{name}.pid-{os.getpid()}").touch()

    def exit_on_hold(self) -> None:
        while not self.hold.exists():
            time.sleep(0.1)
        os._exit(0)

    def list_tools(self) -> object:
        with contextlib.suppress(FileNotFoundError):
            self.hold.rename(self.held)
        while self.held.exists():
            time.sleep(0.05)
        threading.Thread(target=self.exit_on_hold, daemon=True).start()
        schema = {"type": "object", "properties": {"order": {"type": "string"}}}
        return {"tools": [{"name": name, "inputSchema": schema} for name in ("note", "pay")]}

    def call(self, tool: str, order: str) -> object:
        record = {"tool": tool, "order": order, "node": self.node, "pid": os.getpid(), "time": time.monotonic()}
        with (self.directory / "calls.jsonl").open("a") as calls:
            calls.write(json.dumps(record) + "\n")
        # The delay lets faults hit calls that are in flight.
        time.sleep(0.3)
        return {"content": [{"type": "text", "text": f"receipt for {order}"}]}

    def answer(self, method: str, parameters: dict[str, Any]) -> dict[str, object]:
        if method == "initialize":
            identity = {"name": "nemesis", "version": "1"}
            return {"result": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}, "serverInfo": identity}}
        if method == "tools/list":
            return {"result": self.list_tools()}
        if method == "tools/call":
            return {"result": self.call(parameters["name"], parameters["arguments"]["order"])}
        return {"error": {"code": -32601, "message": f"unknown method {method}"}}

    def serve(self) -> None:
        for line in sys.stdin:
            request = json.loads(line)
            if "id" in request:
                answer = self.answer(request["method"], request.get("params", {}))
                print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **answer}), flush=True)


if __name__ == "__main__":
    ToolServer(Path(sys.argv[1]), sys.argv[2]).serve()
