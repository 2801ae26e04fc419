"""A loopback MCP server and authorization server, whose deviations from the standards each test chooses."""

import json
import secrets
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlencode, urlsplit

Form = dict[str, str]
Reply = tuple[int, dict[str, Any]]
RESOURCE_METADATA = "/.well-known/oauth-protected-resource"
MCP_RESULTS = {
    "initialize": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": {"name": "hosted", "version": "1"}},
    "tools/list": {"tools": [{"name": "ping", "inputSchema": {"type": "object"}}]},
    "tools/call": {"content": [{"type": "text", "text": "pong"}]},
}


class DialectProvider(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.origin = f"http://127.0.0.1:{self.server_port}"
        # The same server under another origin.
        self.api_origin = f"http://localhost:{self.server_port}"
        self.url = f"{self.api_origin}/mcp"
        self.access_tokens: set[str] = set()
        self.reset()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def reset(self) -> None:
        """Follows the standards again."""
        self.resource: dict[str, Any] = {"resource": self.url, "authorization_servers": [self.origin], "scopes_supported": ["read"]}
        self.metadata: dict[str, Any] = {
            "issuer": self.origin,
            "authorization_endpoint": f"{self.origin}/authorize",
            "token_endpoint": f"{self.origin}/token",
        }
        self.authorization: Form = {}
        self.token_requests: list[Form] = []
        self.token_endpoint: Callable[[Form], Reply] = lambda _: self.issue()
        self.sends_forms = False

    def issue(self, **overrides: object) -> Reply:
        """Returns a token response. An override of `None` removes a field."""
        token = secrets.token_hex()
        self.access_tokens.add(token)
        fields = {"access_token": token, "token_type": "Bearer", "expires_in": 3600, "refresh_token": secrets.token_hex(), **overrides}
        return 200, {name: value for name, value in fields.items() if value is not None}


class Handler(BaseHTTPRequestHandler):
    server: DialectProvider

    def reply(self, status: int, body: dict[str, Any], headers: Form | None = None) -> None:
        is_form = self.path == "/token" and self.server.sends_forms
        data = (urlencode(body) if is_form else json.dumps(body)).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/x-www-form-urlencoded" if is_form else "application/json")
        for name, value in {"Content-Length": str(len(data)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    def do_GET(self) -> None:
        if self.path.startswith(RESOURCE_METADATA):
            self.reply(200, self.server.resource)
        elif "/.well-known/" in self.path:
            self.reply(200, self.server.metadata)
        elif self.path.startswith("/authorize"):
            query = self.server.authorization = dict(parse_qsl(urlsplit(self.path).query, keep_blank_values=True))
            self.reply(302, {}, {"Location": f"{query['redirect_uri']}?code=granted&state={query['state']}"})
        else:
            self.reply(405, {})

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if self.path == "/token":
            form = dict(parse_qsl(body))
            self.server.token_requests.append(form)
            self.reply(*self.server.token_endpoint(form))
        elif self.headers.get("Authorization", "").removeprefix("Bearer ") not in self.server.access_tokens:
            self.reply(401, {}, {"WWW-Authenticate": f'Bearer resource_metadata="{self.server.api_origin}{RESOURCE_METADATA}"'})
        elif "id" not in (message := json.loads(body)):
            self.reply(202, {})
        else:
            result = MCP_RESULTS.get(message["method"])
            outcome = {"result": result} if result else {"error": {"code": -32601, "message": "unknown method"}}
            self.reply(200, {"jsonrpc": "2.0", "id": message["id"], **outcome})

    def log_message(self, *_: object) -> None:
        pass
