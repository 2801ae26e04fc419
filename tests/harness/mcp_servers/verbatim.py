"""An MCP server whose replies the caller dictates byte for byte: verbatim.py [--http] [--malformed]

With --http, it prints its origin, and serves JSON at /json and event streams at /sse. Python's integers are exact at any
size, so this server also judges what survives a round trip.
"""

import json
import struct
import sys
import time
import uuid
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random
from typing import Any

Json = dict[str, Any]

INTEGER = {"type": "integer"}
STRING = {"type": "string"}
TREE = {"$ref": "#/$defs/tree"}
FIELDS = {
    "id": INTEGER,
    "name": STRING,
    "amount": {"type": "number"},
    "either": {"type": ["integer", "string"]},
    "union": {"anyOf": [INTEGER, STRING]},
    "optional": {"anyOf": [INTEGER, {"type": "null"}]},
    "ids": {"type": "array", "items": INTEGER, "uniqueItems": True},
    "pair": {"prefixItems": [STRING, INTEGER]},
    "map": {"patternProperties": {"^s": STRING}, "additionalProperties": INTEGER},
    "tagged": {"oneOf": [{"properties": {"kind": {"const": kind["type"]}, "id": kind}} for kind in (STRING, INTEGER)]},
    "int64": {"allOf": [INTEGER, {"exclusiveMaximum": 2**63}]},
    "choice": {"enum": [2**63 - 1]},
    "cycle": {"anyOf": [{"$ref": "#/properties/cycle"}, {"$ref": "#/properties/cycle"}]},
    "child": {"anyOf": [TREE, {"type": "null"}]},
    "children": {"type": "array", "items": TREE},
}
SCHEMA = {"type": "object", "properties": FIELDS, "$defs": {"tree": {"type": "object", "properties": FIELDS}}}
TOOLS: list[Any] = [
    *({"name": name, "inputSchema": SCHEMA} for name in ("echo", "verify", "guarded")),
    *({"name": name, "inputSchema": {}} for name in ("generate", "reply", "slow", "resume", "refuse", "restart", "count")),
]
MALFORMED_TOOLS: list[Any] = [
    {"name": "null_schema", "inputSchema": None},
    {"name": "no_schema"},
    {"name": "wrong_types", "inputSchema": [], "outputSchema": "x", "description": 5, "annotations": {"readOnlyHint": "yes"}},
    {"name": "cut", "description": "cut \ud83d", "inputSchema": {"maximum": float("inf")}, "icons": 1},
    {"name": "deep", "inputSchema": json.loads('{"items":' * 200 + "{}" + "}" * 200)},
    {"description": "no name"},
    None,
]
received: Counter[str] = Counter()
sessions: set[str] = set()


def random_tree(random: Random, depth: int) -> Json:
    def integer() -> int:
        bits = random.choice([8, 52, 53, 54, 63, 64, 65, 128, 1100])
        return random.choice([1, -1]) * random.choice([random.getrandbits(bits), 2**bits + random.randint(-2, 2), 10 ** (bits // 3)])

    def string() -> str:
        return "".join(random.choices(['"', "\\", "\n", "\0", "é", "😀", "\u2028", ":", "[", str(integer())], k=random.randrange(5)))

    fields = {
        "id": integer(),
        "name": random.choice([string(), str(integer())]),
        "amount": random.choice([integer(), random.random(), struct.unpack("d", struct.pack("Q", random.getrandbits(62)))[0], 1.5e300]),
        "either": str(integer()),
        "optional": random.choice([integer(), None]),
        "ids": sorted({integer() for _ in range(3)}),
        "pair": [str(integer()), integer()],
        "map": {string(): integer(), f"s{string()}": str(integer())},
        "tagged": random.choice([{"kind": "integer", "id": integer()}, {"kind": "string", "id": str(integer())}]),
        "undeclared": {string(): [string(), True, None, {}], "__proto__": str(integer())},
        "children": [random_tree(random, depth - 1) for _ in range(random.randint(0, depth))],
    }
    return dict(random.sample(list(fields.items()), random.randint(1, len(fields))))


def text(value: Any) -> Json:
    return {"content": [{"type": "text", "text": json.dumps(value, separators=(",", ":"))}]}


def call(params: Json) -> Json:
    arguments = params["arguments"]
    match params["name"]:
        case "generate":
            tree = random_tree(Random(arguments["seed"]), 3)
            return text(tree) if arguments["seed"] % 2 else {"structuredContent": tree}
        case "verify":
            expected = random_tree(Random(arguments["seed"]), 3)
            return text(arguments["child"] == expected or f"{arguments['child']} is not {expected}")
        case "slow":
            print('working\n{ step: 1 }\n{"level":30,"id":1,"error":"retrying"}', flush=True)
            time.sleep(5.5)
        case "resume":
            state = params.get("requestState", "")
            return text(state) if len(state) == 2 else {"resultType": "input_required", "requestState": state + "x"}
        case "restart":
            sessions.clear()
        case "count":
            return text(received[arguments["of"]])
    return text(arguments)


def respond(request: Json) -> bytes:
    params = request.get("params", {})
    result: Json = {}
    match request["method"]:
        case "initialize":
            result = {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": {"name": "verbatim", "version": "1"}}
        case "tools/list":
            result = {"tools": TOOLS + MALFORMED_TOOLS if "--malformed" in sys.argv else TOOLS}
        case "tools/call" if params["name"] == "reply":
            return f'{{"jsonrpc":"2.0",{params["arguments"]["latin1"]},"id":{request["id"]}}}'.encode("latin-1")
        case "tools/call":
            result = call(params)
    return json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": result}).encode()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def send(self, status: int, headers: Json, body: bytes = b"") -> None:
        self.send_response_only(status)
        for name, value in {**headers, "Content-Length": len(body)}.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        self.send(405, {})

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        session = self.headers["Mcp-Session-Id"]
        if request["method"] == "initialize":
            session = uuid.uuid4().hex
            sessions.add(session)
        if session not in sessions:
            error = {"code": -32000, "message": "Bad Request: No valid session ID provided"}
            return self.send(400, {}, json.dumps({"jsonrpc": "2.0", "id": request.get("id"), "error": error}).encode())
        if "id" not in request:
            return self.send(202, {})
        if request.get("params", {}).get("name") == "refuse":
            refusal = request["params"]["arguments"]
            received[refusal["key"]] += 1
            if received[refusal["key"]] <= refusal["times"]:
                body = refusal["body"].replace("$ID", str(request["id"])).replace("$PATH", self.path)
                return self.send(refusal["status"], refusal["headers"], body.encode())
        if self.path == "/sse":
            events = b"x-trace: 1\nkeepalive\nretry: soon\n\nid: 1\nid: 2\ndata: " + respond(request) + b"\r\n\r\n"
            return self.send(200, {"Mcp-Session-Id": session, "Content-Type": "text/event-stream"}, events)
        return self.send(200, {"Mcp-Session-Id": session, "Content-Type": "application/json"}, respond(request))


def main() -> None:
    if "--http" in sys.argv:
        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        print(f"http://127.0.0.1:{server.server_port}", flush=True)
        server.serve_forever()
    for message in map(json.loads, sys.stdin.buffer):
        if "id" in message and "method" in message:
            sys.stdout.buffer.write(respond(message) + b"\n")
            sys.stdout.buffer.flush()


main()
