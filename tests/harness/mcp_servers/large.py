"""An MCP server that puts the contents of a file into its messages, without parsing them: large.py FILE [--http]

With --http, it prints its URL, and replies with event streams.
"""

import json
import re
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

EMPTY_RESULT = '{"jsonrpc":"2.0","id":ID,"result":{"content":[]}}'
# The messages with which each tool replies. `*` stands for the file's contents.
REPLIES = {
    "any": [EMPTY_RESULT],
    "strict": [EMPTY_RESULT],
    "structured": ['{"jsonrpc":"2.0","id":ID,"result":{"structuredContent":*}}'],
    "content": ['{"jsonrpc":"2.0","id":ID,"result":{"content":*}}'],
    "meta": ['{"jsonrpc":"2.0","id":ID,"result":{"_meta":{"x":*}}}'],
    "error": ['{"jsonrpc":"2.0","id":ID,"error":{"code":1,"message":"no","data":*}}'],
    "notify": ['{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"info","data":*}}', EMPTY_RESULT],
    "relist": ['{"jsonrpc":"2.0","method":"notifications/tools/list_changed"}', EMPTY_RESULT],
}
CHOICES = {"anyOf": [{"const": f"c{number}"} for number in range(200)]}
STRICT = {"properties": {"x": {"items": CHOICES, "additionalProperties": CHOICES, "uniqueItems": True, "pattern": "^\\p{L}+$"}}}
TOOLS = json.dumps([{"name": name, "inputSchema": STRICT if name == "strict" else {}} for name in REPLIES])[1:-1]
# Further tools for the next list. The tool `relist` sets them.
extra_tools: list[str] = []


def respond(request: bytes) -> list[bytes]:
    start = request[:1000].decode(errors="replace")
    found = re.search(r'"id":(\d+)', start)
    if found is None:
        return []
    if '"initialize"' in start:
        result = {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": {"name": "large", "version": "1"}}
        messages = ['{"jsonrpc":"2.0","id":ID,"result":' + json.dumps(result) + "}"]
    elif '"tools/list"' in start:
        messages = ['{"jsonrpc":"2.0","id":ID,"result":{"tools":[' + ",".join([TOOLS, *extra_tools]) + "]}}"]
        extra_tools.clear()
    elif (tool := re.search(r'"name":"(\w+)"', start)) is not None:
        messages = REPLIES[tool[1]]
        if tool[1] == "relist":
            extra_tools.append(json.loads(request)["params"]["arguments"]["tool"])
    else:
        messages = ['{"jsonrpc":"2.0","id":ID,"result":{}}']
    value = Path(sys.argv[1]).read_bytes()
    return [message.replace("ID", found[1]).encode().replace(b"*", value) for message in messages]


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        messages = respond(self.rfile.read(int(self.headers["Content-Length"])))
        body = b"".join(b"data: " + message + b"\n\n" for message in messages)
        self.send_response_only(200 if messages else 202)
        self.send_header("Content-Type", "text/event-stream")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def main() -> None:
    if "--http" in sys.argv:
        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        print(f"http://127.0.0.1:{server.server_port}", flush=True)
        server.serve_forever()
    for line in sys.stdin.buffer:
        sys.stdout.buffer.writelines(message + b"\n" for message in respond(line))
        sys.stdout.buffer.flush()


main()
