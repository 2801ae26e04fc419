"""An MCP server for tests of tool calls, with tools that misbehave on request. It needs only the standard library.

    upstream.py [--http [--sse] [--token TOKEN]] [--protocol VERSION] [--log FILE] [--fault NAME] [--extra-tools N]

With --http, the server prints its URL on standard output. With --log, it appends a JSON line for each start
({"event": "start", "pid"}), call ({"event": "call", "tool", "arguments", "pid"}) and cancellation ({"event": "cancel"}).
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Json = dict[str, Any]
Send = Callable[[Json | bytes], None]

STATELESS = "2026-07-28"
PAGE_SIZE = 7
PIXEL_PNG = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="
NUMBER, STRING = {"type": "number"}, {"type": "string"}

parser = argparse.ArgumentParser()
parser.add_argument("--http", action="store_true")
parser.add_argument("--sse", action="store_true", help="reply with event streams")
parser.add_argument("--token", help="require this bearer token")
parser.add_argument("--protocol", default="2025-06-18")
parser.add_argument("--log")
parser.add_argument("--fault", choices=["exit", "silent", "endless-pages", "stubborn"])
parser.add_argument("--extra-tools", type=int, default=0)
options = parser.parse_args()


def tool(name: str, description: str, read_only: bool = False, **required: Json) -> Json:
    schema: Json = {"type": "object"}
    if required:
        schema |= {"properties": required, "required": list(required), "additionalProperties": False}
    return {"name": name, "description": description, "inputSchema": schema, "annotations": {"readOnlyHint": read_only}}


tools = [
    tool("echo", "Returns its arguments as structured content.", read_only=True),
    tool("add", "Adds two numbers, and returns the sum as text.", read_only=True, a=NUMBER, b=NUMBER),
    tool("say", "Returns the text.", read_only=True, text=STRING),
    tool("image", "Returns a PNG image.", read_only=True),
    tool("raw", "Returns the given tool result unchanged.", result={}),
    tool("count", "Increments a counter in this process."),
    tool("delete_item", "Deletes an item.", id={}),
    tool("whoami", "Describes this process, and the headers of the request.", read_only=True),
    tool("sleep", "Replies after a delay.", ms=NUMBER),
    tool("fail", "Returns a tool error."),
    tool("reject", "Returns a JSON-RPC error."),
    tool("ask", "Asks the user a question."),
    tool("hang", "Never replies."),
    tool("freeze", "Stops this process."),
    tool("crash", "Exits without a reply."),
    tool("noise", "Prints a line that is not JSON, and then replies."),
    tool("garbage", "Prints invalid JSON instead of a reply."),
    tool("huge", "Returns a large text.", mb=NUMBER),
    tool("rename", "Renames a tool and announces the change.", old=STRING, new=STRING),
    *(tool(f"extra_{n}", f"Extra tool number {n}.", read_only=True) for n in range(options.extra_tools)),
]
counter = 0
sessions: set[str] = set()
subscribers: list[Callable[[], None]] = []


def log(event: str, **fields: Any) -> None:
    if options.log:
        with open(options.log, "a", encoding="utf-8") as file:
            file.write(json.dumps({"event": event, "pid": os.getpid(), **fields}) + "\n")


def text(value: str) -> Json:
    return {"content": [{"type": "text", "text": value}]}


def structured(value: Json) -> Json:
    return {**text(json.dumps(value)), "structuredContent": value}


def call_tool(name: str, arguments: Json, send: Send, headers: Json) -> Json | None:
    """Returns the result, or None if there is to be no reply."""
    global counter
    log("call", tool=name, arguments=arguments)
    match name:
        case "add":
            return text(json.dumps(arguments["a"] + arguments["b"]))
        case "say":
            return text(arguments["text"])
        case "image":
            return {"content": [{"type": "image", "mimeType": "image/png", "data": PIXEL_PNG}]}
        case "raw":
            return arguments["result"]
        case "count":
            counter += 1
            return structured({"count": counter})
        case "delete_item":
            return structured({"deleted": arguments["id"]})
        case "whoami":
            print("environment:", os.environ.get("TOKEN"), file=sys.stderr, flush=True)
            return structured({"pid": os.getpid(), "group": os.getpgrp(), "env": dict(os.environ), "headers": headers})
        case "sleep":
            time.sleep(arguments["ms"] / 1000)
        case "fail":
            return {**text("the tool failed on purpose"), "isError": True}
        case "reject":
            raise LookupError("rejected on purpose")
        case "ask":
            schema = {"type": "object", "properties": {"name": STRING}}
            question = {"method": "elicitation/create", "params": {"message": "Name?", "requestedSchema": schema}}
            if options.protocol == STATELESS:
                return {"resultType": "input_required", "inputRequests": {"name": question}}
            send({"id": "question", **question})
            return None
        case "hang":
            return None
        case "freeze":
            os.kill(os.getpid(), signal.SIGSTOP)
        case "crash":
            print("crashing on purpose", file=sys.stderr, flush=True)
            os._exit(3)
        case "noise":
            send(b"a line that is not JSON")
        case "garbage":
            send(b'{"jsonrpc": \xff\xfe')
            return None
        case "huge":
            return text("x" * int(arguments["mb"] * 2**20))
        case "rename":
            next(it for it in tools if it["name"] == arguments["old"])["name"] = arguments["new"]
            for notify in subscribers:
                notify()
            if options.protocol != STATELESS:
                send({"method": "notifications/tools/list_changed"})
    return structured(arguments)


def subscribe(request: Json, send: Send) -> None:
    meta = {"_meta": {"io.modelcontextprotocol/subscriptionId": request["id"]}}
    accepted = {"notifications": {"toolsListChanged": True}, **meta}
    send({"method": "notifications/subscriptions/acknowledged", "params": accepted})
    subscribers.append(lambda: send({"method": "notifications/tools/list_changed", "params": meta}))


def result_of(request: Json, send: Send, headers: Json) -> Json | None:
    params = request.get("params") or {}
    capabilities = {"tools": {"listChanged": True}}
    is_stateless = options.protocol == STATELESS
    caching = {"ttlMs": 0, "cacheScope": "private"} if is_stateless else {}
    match request["method"]:
        case "initialize" if not is_stateless:
            identity = {"name": "upstream", "version": "1"}
            return {"protocolVersion": options.protocol, "capabilities": capabilities, "serverInfo": identity}
        case "server/discover" if is_stateless:
            return {"supportedVersions": [STATELESS], "capabilities": capabilities, **caching}
        case "subscriptions/listen" if is_stateless:
            subscribe(request, send)
            return None
        case "tools/list":
            start = int(params.get("cursor") or 0)
            end = start + PAGE_SIZE
            has_more = end < len(tools) or options.fault == "endless-pages"
            return {"tools": tools[start:end], **caching, **({"nextCursor": str(end)} if has_more else {})}
        case "tools/call":
            return call_tool(params["name"], params.get("arguments") or {}, send, headers)
    raise LookupError(f"unknown method {request['method']}")


def handle(message: Json, send: Send, headers: Json) -> bool:
    """Handles one message, and returns whether it was a request that got its reply."""
    if message.get("method") == "notifications/cancelled":
        log("cancel")
    if "method" not in message or "id" not in message or options.fault == "silent":
        return False
    try:
        result = result_of(message, send, headers)
    except LookupError as error:
        send({"id": message["id"], "error": {"code": -32601, "message": str(error)}})
        return True
    if result is None:
        return False
    if options.protocol == STATELESS:
        result = {"resultType": "complete", **result}
    send({"id": message["id"], "result": result})
    return True


def encode(message: Json | bytes) -> bytes:
    return message if isinstance(message, bytes) else json.dumps({"jsonrpc": "2.0", **message}).encode()


def serve_stdio() -> None:
    lock = threading.Lock()

    def send(message: Json | bytes) -> None:
        with lock:
            sys.stdout.buffer.write(encode(message) + b"\n")
            sys.stdout.buffer.flush()

    for line in sys.stdin.buffer:
        message = json.loads(line)
        if (message.get("params") or {}).get("name") == "sleep":
            threading.Thread(target=handle, args=(message, send, {}), daemon=True).start()
        else:
            handle(message, send, {})


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, format: str, *args: Any) -> None:
        pass

    def respond(self, status: int, headers: Json, body: bytes | None = b"") -> None:
        """Without a body, the response lasts until the connection is closed."""
        self.send_response(status)
        framing = {"Connection": "close"} if body is None else {"Content-Length": len(body)}
        for name, value in (headers | framing).items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body or b"")

    def do_GET(self) -> None:
        self.respond(405, {})

    def do_DELETE(self) -> None:
        sessions.discard(self.headers["Mcp-Session-Id"])
        self.respond(200, {})

    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        headers = {name.lower(): value for name, value in self.headers.items()}
        if self.path != "/mcp":
            return self.respond(307, {"Location": "/mcp"}) if self.path == "/mcp/" else self.respond(404, {})
        if options.token and headers.get("authorization") != f"Bearer {options.token}":
            return self.respond(401, {"WWW-Authenticate": "Bearer"})
        extra = {}
        if options.protocol != STATELESS:
            if message.get("method") == "initialize":
                extra = {"Mcp-Session-Id": uuid.uuid4().hex}
                sessions.add(extra["Mcp-Session-Id"])
            elif headers.get("mcp-session-id") not in sessions:
                return self.respond(404, {})
        if "method" not in message or "id" not in message:
            handle(message, lambda _: None, headers)
            return self.respond(202, {})
        return self.reply_to(message, headers, extra)

    def reply_to(self, request: Json, headers: Json, extra: Json) -> None:
        is_stream = options.sse or request["method"] == "subscriptions/listen"

        def send(message: Json | bytes) -> None:
            if is_stream:
                self.wfile.write(b"data: " + encode(message) + b"\n\n")
            elif isinstance(message, bytes) or "method" not in message:
                self.respond(200, {"Content-Type": "application/json", **extra}, encode(message))

        try:
            if is_stream:
                self.respond(200, {"Content-Type": "text/event-stream", **extra}, None)
            # Without a reply, wait until the client closes the connection.
            if not handle(request, send, headers):
                self.rfile.read(1)
                self.close_connection = True
                log("disconnect")
        except OSError:
            self.close_connection = True


def main() -> None:
    log("start")
    if options.fault == "exit":
        sys.exit("cannot start: a setting is missing")
    if options.fault == "stubborn":
        # This process and its child survive SIGTERM and the end of their input.
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        log("child", child=subprocess.Popen(["sleep", "600"], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL).pid)
    if options.http:
        ThreadingHTTPServer.request_queue_size = 128
        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        print(f"http://127.0.0.1:{server.server_port}/mcp", flush=True)
        server.serve_forever()
    serve_stdio()
    if options.fault == "stubborn":
        time.sleep(600)


main()
