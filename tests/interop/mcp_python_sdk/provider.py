"""An MCP server with an authorization server, both from the official Python SDK. This file supplies their storage."""

import asyncio
import base64
import secrets
import socket
import threading
import time
from typing import Any

import uvicorn
from mcp.server import MCPServer
from mcp.server.auth.provider import AccessToken, AuthorizationCode, AuthorizationParams, RefreshToken, construct_redirect_uri
from mcp.server.auth.settings import AuthSettings, ClientRegistrationOptions, RevocationOptions
from mcp.shared.auth import OAuthClientInformationFull as Client
from mcp.shared.auth import OAuthToken
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

# Starts every code and token, so that a test can search files for them.
SECRET_PREFIX = "issued-secret-"


class Provider:
    """Rotates refresh tokens, and records each use of a spent one."""

    def __init__(self, path: str) -> None:
        self.clients: dict[str, Client] = {}
        self.codes: dict[str, AuthorizationCode] = {}
        self.access_tokens: dict[str, AccessToken] = {}
        self.refresh_tokens: dict[str, RefreshToken] = {}
        self.issued: list[str] = []
        self.replayed: list[str] = []
        self.refreshes = 0
        self.calls = 0
        self.lifetime_secs = 3600
        self.rotates = True
        self.holds_refreshes = False
        self.is_overloaded = False
        self.accepts_tokens = True

        listener = socket.create_server(("127.0.0.1", 0))
        origin = f"http://127.0.0.1:{listener.getsockname()[1]}"
        self.url = origin + path
        settings = AuthSettings(
            issuer_url=origin,
            resource_server_url=self.url,
            validate_token_resource=True,
            required_scopes=["read"],
            client_registration_options=ClientRegistrationOptions(enabled=True),
            revocation_options=RevocationOptions(enabled=True),
        )
        server = MCPServer("hosted", auth_server_provider=self, auth=settings, log_level="CRITICAL")
        server.add_tool(self.echo, structured_output=False)
        server.add_tool(self.leak, structured_output=False)
        self.app = server.sse_app() if path == "/sse" else server.streamable_http_app()
        runner = uvicorn.Server(uvicorn.Config(self.serve, interface="asgi3", log_level="critical"))
        threading.Thread(target=runner.run, args=([listener],), daemon=True).start()

    async def serve(self, scope: dict[str, Any], receive: Any, send: Any) -> None:
        response = await self.intercept(Request(scope, receive)) if scope["type"] == "http" else None
        await (response or self.app)(scope, receive, send)

    async def intercept(self, request: Request) -> Response | None:
        """Adds faults, and the client credentials grant, which the SDK's server lacks."""
        if request.url.path == "/token" and self.is_overloaded:
            return Response(status_code=503)
        if request.url.path == "/foreign":
            return Response(f"event: endpoint\ndata: {self.url.replace('127.0.0.1', 'localhost')}\n\n", media_type="text/event-stream")
        if request.headers.get("authorization") == f"Basic {base64.b64encode(b'machine:password').decode()}":
            form = await request.form()
            assert form["grant_type"] == "client_credentials"
            grant = RefreshToken(token="", client_id="machine", scopes=form["scope"].split(), resource=form["resource"])
            return JSONResponse(self.issue(grant, with_refresh_token=False).model_dump(exclude_none=True))
        return None

    async def echo(self, text: str, times: int = 1) -> str:
        self.calls += 1
        return text * times

    async def leak(self) -> str:
        return " ".join(self.issued[-2:])

    def new_secret(self) -> str:
        self.issued.append(SECRET_PREFIX + secrets.token_urlsafe(24))
        return self.issued[-1]

    def issue(self, grant: AuthorizationCode | RefreshToken, with_refresh_token: bool) -> OAuthToken:
        claims = {"client_id": grant.client_id, "scopes": grant.scopes, "resource": grant.resource}
        access = self.new_secret()
        self.access_tokens[access] = AccessToken(token=access, **claims)
        refresh = self.new_secret() if with_refresh_token else None
        if refresh:
            self.refresh_tokens[refresh] = RefreshToken(token=refresh, **claims)
        return OAuthToken(access_token=access, refresh_token=refresh, expires_in=self.lifetime_secs)

    async def get_client(self, client_id: str) -> Client | None:
        return self.clients.get(client_id)

    async def register_client(self, client_info: Client) -> None:
        self.clients[client_info.client_id] = client_info

    async def authorize(self, client: Client, params: AuthorizationParams) -> str:
        code = self.new_secret()
        self.codes[code] = AuthorizationCode(code=code, client_id=client.client_id, expires_at=time.time() + 300, **params.model_dump())
        return construct_redirect_uri(str(params.redirect_uri), code=code, state=params.state)

    async def load_authorization_code(self, _: Client, code: str) -> AuthorizationCode | None:
        return self.codes.pop(code, None)

    async def exchange_authorization_code(self, _: Client, code: AuthorizationCode) -> OAuthToken:
        return self.issue(code, with_refresh_token=True)

    async def load_access_token(self, token: str) -> AccessToken | None:
        return self.access_tokens.get(token) if self.accepts_tokens else None

    async def load_refresh_token(self, _: Client, token: str) -> RefreshToken | None:
        if token not in self.refresh_tokens:
            self.replayed.append(token)
        return self.refresh_tokens.get(token)

    async def exchange_refresh_token(self, _: Client, token: RefreshToken, _scopes: list[str]) -> OAuthToken:
        if self.rotates:
            del self.refresh_tokens[token.token]
        response = self.issue(token, with_refresh_token=self.rotates)
        self.refreshes += 1
        while self.holds_refreshes:
            await asyncio.sleep(0.02)
        return response

    async def revoke_token(self, token: AccessToken | RefreshToken) -> None:
        del self.refresh_tokens[token.token]
