"""Tests logins against a loopback provider that imitates the reported behaviour of commercial ones."""

import os
import tempfile
import unittest
from pathlib import Path

from .dialect_provider import DialectProvider, Form, Reply
from .operated_node import Node, servers_flag


class DialectTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.provider = DialectProvider()
        origin = cls.provider.origin
        settings = {
            "plain": {},
            "github": {},
            "pinned": {"issuer": f"{origin}/"},
            "entra": {"issuer": f"{origin}/{{tenantid}}/v2.0"},
            "custom": {"authorization-parameters": {"prompt": "", "audience": "a & b"}},
            "reserved": {"authorization-parameters": {"state": "fixed"}},
            "machine": {"grant": "client-credentials"},
        }
        client = {"client-id": "mcp-v8", "client-secret": "password", "issuer": origin}
        servers = {name: {"url": cls.provider.url, "oauth": client | oauth} for name, oauth in settings.items()}
        servers["public"] = {"url": cls.provider.url, "oauth": {"client-id": "mcp-v8"}}
        directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.node = cls.enterClassContext(Node(os.environ["PROGRAM"], "--node-id=single", servers_flag(directory / "servers.json", servers)))

    def setUp(self) -> None:
        self.provider.reset()

    def call_with_expired_token(self, server: str) -> str:
        self.provider.access_tokens.clear()
        return self.node.run(f"tools.{server}.ping()")

    def check_login_and_refresh(self, server: str) -> None:
        self.assertEqual(self.node.login(server), "")
        self.assertNotIn("warning", self.node.login_messages)
        self.assertEqual(self.call_with_expired_token(server), "pong")

    def test_atlassian_and_salesforce_need_their_issuer(self) -> None:
        for named in f"{self.provider.origin}/tenant", self.provider.url:
            self.provider.resource["authorization_servers"] = [named]
            self.assertRegex(self.node.login("public"), f'"{self.provider.origin}".*`oauth.issuer`')
            self.assertIn("issuer mismatch", self.node.login("entra"))
            self.check_login_and_refresh("pinned")
            self.assertEqual(self.provider.authorization["scope"], "read")
            self.assertNotIn("prompt", self.provider.authorization)

    def test_credentials_reach_only_the_configured_issuer(self) -> None:
        for endpoint in "authorization_endpoint", "token_endpoint", "revocation_endpoint":
            self.provider.reset()
            self.provider.resource["authorization_servers"] = [self.provider.url]
            self.provider.metadata[endpoint] = f"{self.provider.api_origin}/token"
            self.assertIn("metadata is refused", self.node.login("pinned"))
            self.assertEqual(self.provider.token_requests, [])

    def test_entra(self) -> None:
        def token_endpoint(form: Form) -> Reply:
            if form["grant_type"] == "refresh_token" and ("resource" in form or form.get("scope") != "offline_access read"):
                return 400, {"error": "invalid_target", "error_description": "AADSTS9010010"}
            return self.provider.issue(expires_in="3599")

        self.provider.token_endpoint = token_endpoint
        self.provider.resource["authorization_servers"] = [f"{self.provider.origin}/organizations/v2.0"]
        self.provider.metadata |= {
            "issuer": f"{self.provider.origin}/{{tenantid}}/v2.0",
            "cloud_instance_name": "example.test",
            "scopes_supported": ["offline_access"],
        }
        self.check_login_and_refresh("entra")
        self.assertNotIn("prompt", self.provider.authorization)
        self.provider.token_requests.clear()
        self.provider.token_endpoint = lambda _: (400, {"error": "invalid_request", "error_description": "AADSTS90009"})
        self.assertIn("AADSTS90009", self.call_with_expired_token("entra"))
        self.assertEqual(len(self.provider.token_requests), 2)

    def test_google_is_asked_for_offline_access(self) -> None:
        self.provider.resource["scopes_supported"] = ["https://www.googleapis.com/auth/calendar"]
        self.check_login_and_refresh("plain")
        self.assertLessEqual({"access_type": "offline", "prompt": "consent"}.items(), self.provider.authorization.items())

    def test_parameters_override_the_consent_prompt(self) -> None:
        self.provider.metadata["scopes_supported"] = ["offline_access"]
        for server, expected in ("plain", ["consent", None]), ("custom", [None, "a & b"]):
            self.assertEqual(self.node.login(server), "")
            self.assertEqual([self.provider.authorization.get(name) for name in ("prompt", "audience")], expected)
        self.assertIn("no MCP server", self.node.login("reserved"))

    def test_a_login_without_a_refresh_token_warns(self) -> None:
        self.provider.token_endpoint = lambda _: self.provider.issue(refresh_token=None, token_type=None, expires_in=3599.5, scope=["read"])
        self.assertEqual(self.node.login("plain"), "")
        self.assertIn("no refresh token", self.node.login_messages)

    def test_github(self) -> None:
        self.provider.sends_forms = True
        self.check_login_and_refresh("github")
        self.provider.reset()
        self.provider.token_endpoint = lambda _: (200, {"error": "incorrect_client_credentials"})
        self.assertIn("incorrect_client_credentials", self.node.login("github"))
        self.provider.reset()
        self.provider.token_endpoint = lambda _: (200, {"error": "bad_refresh_token"})
        for _ in range(3):
            self.assertIn("admin login github", self.call_with_expired_token("github"))
        self.assertEqual(len(self.provider.token_requests), 1)
        self.assertEqual([row["login"] for row in self.node.admin("servers")["servers"] if row["name"] == "github"], ["required"])

    def test_client_credentials_use_the_published_resource(self) -> None:
        self.provider.resource["resource"] = self.provider.api_origin
        self.provider.token_endpoint = lambda _: self.provider.issue(expires_in="3599")
        self.assertEqual(self.call_with_expired_token("machine"), "pong")
        self.assertEqual({form["resource"] for form in self.provider.token_requests}, {self.provider.api_origin})
