"""oidc-provider as the issuer of docs/access.md, and as the authorization server of docs/hosted-servers.md."""

import asyncio
import re
from pathlib import Path

import httpx
import httpx2
from mcp.client.auth import AuthorizationCodeResult, OAuthClientProvider
from mcp.client.streamable_http import streamable_http_client
from mcp.shared.auth import OAuthClientMetadata

from mcp import Client
from tests.harness.conda_fixtures import conda_program
from tests.harness.manual import code_block, substitute
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import TIMEOUT_SECS, Process, wait_until

from .counterpart_case import USERS, CounterpartCase, Server, User, documented_flags

PROVIDER = [conda_program("node"), Path(__file__).with_name("openid_provider.mjs"), npm_fixture("openid")]
ISSUER = "https://id.example.com/realms/acme"
MCP_URL = "https://mcp.example.com/mcp"
LOGIN_REQUESTS_MAX = 12


class TokenStore:
    tokens = client_info = None

    async def get_tokens(self):
        return self.tokens

    async def set_tokens(self, tokens):
        self.tokens = tokens

    async def get_client_info(self):
        return self.client_info

    async def set_client_info(self, client_info):
        self.client_info = client_info


class OpenIdTests(CounterpartCase):
    def setUp(self):
        super().setUp()
        self.provider = self.enterContext(Server(3000, *PROVIDER, ISSUER, "3000"))
        self.serve_https(id=3000, mcp=8080)
        flags = documented_flags("docs/access.md", "--oauth-issuer")
        self.node = self.start_node(*flags, port=8080, environment={"SSL_CERT_FILE": str(self.certificate)})

    def authorize(self, url, name):
        """Submits the login and consent forms, and returns the URL of the client's callback."""
        with httpx.Client(verify=self.tls, timeout=TIMEOUT_SECS) as browser:
            response = browser.get(url)
            for _ in range(LOGIN_REQUESTS_MAX):
                if not response.next_request:
                    prompt = re.search(r'name="prompt" value="(\w+)"', response.text)
                    self.assertTrue(prompt, response.text)
                    response = browser.post(response.url, data={"prompt": prompt[1], "login": name, "password": "made-up"})
                elif response.next_request.url.host == "id.example.com":
                    response = browser.send(response.next_request)
                else:
                    self.assertIn("code", response.next_request.url.params)
                    return response.next_request.url
        self.fail("the login does not end")

    def sign_in(self, name):
        """Signs in with MCP's SDK, which knows only the node's URL, and stores the name in a session."""
        store, callback = TokenStore(), {}

        async def open_browser(url):
            callback.update(self.authorize(url, name).params)

        async def receive_callback():
            return AuthorizationCodeResult(**callback)

        async def call():
            metadata = OAuthClientMetadata(redirect_uris=["http://localhost:8765/callback"])
            auth = OAuthClientProvider(MCP_URL, metadata, store, open_browser, receive_callback)
            async with (
                httpx2.AsyncClient(auth=auth, verify=self.tls, timeout=TIMEOUT_SECS) as http,
                Client(streamable_http_client(MCP_URL, http_client=http)) as client,
            ):
                await client.call_tool("run_js", {"code": f"var name = '{name}'", "session": "demo"})

        asyncio.run(call())
        return User(self.node, store.tokens.access_token)

    def test_two_users_sign_in_and_keep_their_sessions_across_a_restart(self):
        users = {name: self.sign_in(name) for name in USERS}
        self.node.restart()
        for name, user in users.items():
            self.assertEqual(user.json("/api/me")["owner"], name)
            self.assertEqual(user.result("name", session="demo"), name)

    def test_a_rotated_signing_key_replaces_the_old_one(self):
        ana = self.sign_in("ana")
        self.provider.restart()

        def try_to_sign_in():
            # The node limits how often an unknown key makes it fetch the keys.
            try:
                return self.sign_in("ben")
            except ExceptionGroup:
                return None

        ben = wait_until("the node to accept the new key", try_to_sign_in, interval_secs=3)
        self.assertEqual(ben.result("name", session="demo"), "ben")
        # Verified tokens are cached, so the manual prescribes a restart.
        self.node.restart()
        self.assertEqual(ana.request("/api/me").status_code, 401)

    def test_a_clients_secret_needs_the_exact_issuer(self) -> None:
        example = code_block("docs/hosted-servers.md", containing="[mcp_servers.billing]")
        example = substitute(example, "https://billing.example.com/mcp", MCP_URL)
        call = "await tools.billing.run_js({ code: '6 * 7' }).catch((error) => error.message)"
        mismatch = f'the unexpected issuer "{ISSUER}"'
        for issuer, expected in (ISSUER, "42"), ("https://id.example.com", mismatch):
            config = self.write("config.toml", substitute(example, "https://auth.example.com", issuer))
            flags = "--config", config, "--net-ca", self.certificate
            self.assertIn(expected, self.output_of(self.node.program, "exec", *flags, call, BILLING_SECRET="made-up-client-secret"))

    def test_an_operator_logs_in_to_a_hosted_server(self):
        example = code_block("docs/hosted-servers.md", containing='"mcpServers"')
        servers = self.write("mcp.json", substitute(example, MCP_URL, f"{MCP_URL}?replies=structured"))
        gateway, *users = self.start_node_with_users("--mcp-servers", servers, "--net-ca", self.certificate)
        admin = ["admin", "--directory-path", gateway.data]
        with Process(gateway.program, *admin, "login", "tracker") as login:
            url = login.wait_until("the login's URL", lambda: re.search(rf"({ISSUER}/auth\S+)\s", login.log()))[1]
            httpx.get(self.authorize(url, "operator"), timeout=TIMEOUT_SECS)
            self.assertEqual(login.process.wait(TIMEOUT_SECS), 0)
            self.assertNotIn("refresh token", login.log())
        for user in users:
            self.assertEqual(user.result("(await tools.tracker.run_js({ code: '6 * 7' })).result"), 42)
            gateway.restart()
        gateway.cli(*admin, "logout", "tracker")
        self.provider.wait_until("the revocation", lambda: "revoked a grant" in self.provider.log())
