"""Tests OAuth logins and the SSE transport against servers of the official Python SDK."""

import contextlib
import json
import os
import signal
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.harness.testbed import Cluster, reserve_port, wait_until

from .operated_node import LOGIN_KEY, Node, servers_flag
from .provider import SECRET_PREFIX, Client, Provider

LOGIN_HINT = "`mcp-v8 admin login web`"
POOL = ThreadPoolExecutor(8)
# A paused node must lose its lease well within the 20 s that its token request may take.
TIMING = ("--heartbeat-ms=250", "--election-ms-min=1000", "--election-ms-max=2000", "--node-lease-secs=5")
CONFIG = """
drain-timeout-secs = 1
placement.enabled = false
tools.result-mb = 1
"""


def echo(node: Node, server: str = "web") -> str:
    return node.run(f"tools.{server}.echo({{text: 'echoed'}})")


def expect(text: str, *parts: str) -> None:
    assert all(part in text for part in parts), f"expected {parts} in {text!r}"


def wait_for(node: Node, part: str) -> None:
    wait_until(f"a call to return {part!r}", lambda: part in echo(node))


def login_states(node: Node) -> list[str | None]:
    return [row["login"] for row in node.admin("servers")["servers"] if row["name"] == "web"]


class TestLogins:
    """The tests share one cluster, and run in order. Each starts with a new login."""

    @pytest.fixture(scope="class", autouse=True)
    @classmethod
    def shared_cluster(cls) -> Iterator[None]:
        with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as cleanup:
            cls.start(os.environ["PROGRAM"], Path(directory), cleanup)
            yield

    @pytest.fixture(autouse=True)
    def new_login(self) -> Iterator[None]:
        self.cluster.wait_ready()
        self.login("web")
        for node in self.nodes:
            wait_for(node, "echoed")
        yield
        assert not self.web.replayed + self.sse.replayed, "a refresh token was sent twice"

    @classmethod
    def start(cls, program: str, directory: Path, cleanup: contextlib.ExitStack) -> None:
        cls.program = program
        cls.directory = directory
        cls.cleanup = cleanup
        cls.web = Provider("/mcp")
        cls.sse = Provider("/sse")
        callback_port = reserve_port()
        client = {"client_id": "registered", "client_secret": "a secret & more"}
        cls.web.clients["registered"] = Client(
            **client,
            redirect_uris=[f"http://localhost:{callback_port}/callback"],
            scope="read",
            token_endpoint_auth_method="client_secret_post",
        )
        issuer = cls.web.url.removesuffix("/mcp")
        machine = {"grant": "client-credentials", "client-id": "machine", "secret-in-body": False, "issuer": issuer}
        servers = {
            "web": {"url": cls.web.url},
            "registered": {"url": cls.web.url, "oauth": {**client, "callbackPort": callback_port, "issuer": issuer}},
            "mislabelled": {"url": cls.web.url, "type": "sse"},
            "sse": {"url": cls.sse.url, "type": "sse"},
            "detected": {"url": cls.sse.url},
            "machine": {"url": cls.web.url, "oauth": {**machine, "client-secret": "password"}},
            "wrong_secret": {"url": cls.web.url, "oauth": {**machine, "client-secret": "wrong"}},
            "foreign": {"url": cls.sse.url.replace("/sse", "/foreign"), "type": "sse"},
            "disabled": {"url": cls.web.url, "oauth": False},
        }
        config = directory / "config.toml"
        config.write_text(CONFIG)
        flags = [servers_flag(directory / "servers.json", servers), f"--config={config}", "--audit-log=audit"]
        environment = {"MCP_V8_CLUSTER_SECRET": "a-cluster-secret-for-the-tests", "RUST_LOG": "mcp_v8=debug,rmcp=trace"}
        cls.cluster = cleanup.enter_context(Cluster(program, *flags, timing=TIMING, environment=environment, node_type=Node))
        cls.nodes = cls.cluster.nodes
        cls.first, cls.second, cls.third = cls.nodes

    def login(self, *arguments: str) -> None:
        error = self.first.login(*arguments)
        assert not error, error

    @contextlib.contextmanager
    def refresh_in_flight(self, node: Node) -> Iterator[None]:
        """The provider has accepted the node's refresh token, and responds at the end of the block."""
        before = self.web.refreshes
        self.web.holds_refreshes = True
        self.web.access_tokens.clear()
        POOL.submit(echo, node)
        wait_until("the refresh to arrive", lambda: self.web.refreshes > before)
        yield
        self.web.holds_refreshes = False

    def test_logout_and_login_apply_to_all_nodes(self) -> None:
        assert self.second.admin("logout", "web")["revoked"]
        assert not self.web.refresh_tokens
        assert not self.second.admin("logout", "web")["existed"]
        for node in self.nodes:
            wait_for(node, LOGIN_HINT)
        wait_for(self.first, "the next attempt is possible")
        assert not self.first.login("web", "--node", self.third.name, paste=lambda address: f"nonsense\n {address} ")
        wait_until("all nodes to have the login", lambda: login_states(self.first) == ["active"] * 3)
        for node in self.nodes:
            expect(echo(node), "echoed")

    def test_failed_logins_keep_the_current_one(self) -> None:
        expect(self.first.login("missing"), "no MCP server")
        expect(self.first.login("disabled"), "takes no login")
        expect(self.first.login("web", paste=lambda address: address.replace("code=", "error=access_denied&x=")), "access_denied")
        expect(self.first.login("web", paste=lambda address: address.replace("code=", "code=x")), "invalid_grant")
        expect(echo(self.first), "echoed")

    def test_transports_and_a_registered_client(self) -> None:
        for server, provider in ("sse", self.sse), ("detected", self.sse), ("mislabelled", self.web), ("registered", self.web):
            expect(echo(self.first, server), f"admin login {server}")
            self.login(server)
            expect(echo(self.first, server), "echoed")
            provider.access_tokens.clear()
            expect(echo(self.first, server), "echoed")
        assert self.first.run("Promise.all([...'abcdefgh'].map(text => tools.sse.echo({text})))") == list("abcdefgh")
        calls = self.sse.calls
        expect(self.first.run("tools.sse.echo({text: 'x', times: 1100000})"), "may have taken effect")
        expect(echo(self.first, "sse"), "echoed")
        assert self.sse.calls == calls + 2
        expect(echo(self.first, "foreign"), "another origin")

    def test_client_credentials_need_no_login(self) -> None:
        issued = len(self.web.issued)
        for _ in range(2):
            self.web.access_tokens.clear()
            assert list(POOL.map(echo, [self.first] * 3, ["machine"] * 3)) == ["echoed"] * 3
        assert len(self.web.issued) == issued + 2
        expect(echo(self.first, "wrong_secret"), "tool_server_failed", "_client")

    def test_rejected_new_token_is_not_refreshed_again(self) -> None:
        before = self.web.refreshes
        self.web.accepts_tokens = False
        for _ in range(2):
            expect(echo(self.first), "401", LOGIN_HINT)
        self.web.accepts_tokens = True
        assert self.web.refreshes == before + 1

    def test_concurrent_calls_share_one_refresh(self) -> None:
        for _ in range(5):
            expected = (self.web.refreshes + 1, self.web.calls + 6)
            self.web.access_tokens.clear()
            for result in POOL.map(echo, self.nodes * 2):
                expect(result, "echoed")
            assert (self.web.refreshes, self.web.calls) == expected

    def test_expiry_causes_a_refresh_without_a_rejection(self) -> None:
        self.web.lifetime_secs = 1
        self.login("web")
        self.web.lifetime_secs = 3600
        before = self.web.refreshes
        wait_until("the token to be refreshed", lambda: expect(echo(self.first), "echoed") or self.web.refreshes > before)

    def test_login_survives_an_outage_of_the_provider(self) -> None:
        self.web.is_overloaded = True
        self.web.access_tokens.clear()
        expect(echo(self.second), "tool_server_failed", "503")
        self.web.is_overloaded = False
        expect(echo(self.third), "echoed")

    def test_revoked_login_asks_for_a_new_one(self) -> None:
        self.web.access_tokens.clear()
        self.web.refresh_tokens.clear()
        for node in self.nodes:
            wait_for(node, LOGIN_HINT)
        assert login_states(self.third)[2] == "required"
        self.web.replayed.pop()

    def test_refresh_does_not_undo_a_logout(self) -> None:
        with self.refresh_in_flight(self.first):
            assert not self.second.admin("logout", "web")["revoked"]
        # The revocation named the token that had just been spent.
        self.web.replayed.pop()
        expect(echo(self.first), LOGIN_HINT)
        assert login_states(self.first)[0] is None

    def test_shutdown_stores_a_refresh(self) -> None:
        with self.refresh_in_flight(self.second):
            self.second.process.terminate()
            wait_until("the node to wait for the refresh", lambda: "waiting for a token refresh" in self.second.log())
        assert self.second.process.wait() == 0
        expect(echo(self.third), "echoed")
        self.cluster.start()

    def test_refresh_survives_the_loss_of_the_quorum(self) -> None:
        with self.refresh_in_flight(self.first):
            self.second.kill()
            self.third.kill()
        self.cluster.start()
        wait_for(self.third, "echoed")

    def test_paused_node_finishes_its_refresh(self) -> None:
        with self.refresh_in_flight(self.second):
            self.second.process.send_signal(signal.SIGSTOP)
        wait_for(self.third, "interrupted")
        self.second.process.send_signal(signal.SIGCONT)
        wait_for(self.third, "echoed")

    def test_kill_during_a_rotation_asks_for_a_login(self) -> None:
        with self.refresh_in_flight(self.second):
            self.second.kill()
        self.cluster.start()
        for node in self.nodes:
            expect(echo(node), "interrupted", LOGIN_HINT)

    def test_kill_does_not_lose_a_token_that_does_not_rotate(self) -> None:
        self.web.rotates = False
        self.web.access_tokens.clear()
        expect(echo(self.second), "echoed")
        with self.refresh_in_flight(self.second):
            self.second.kill()
        self.cluster.start()
        expect(echo(self.third), "echoed")
        self.web.rotates = True

    def test_missing_key_affects_only_its_node(self) -> None:
        self.third.restart_with_key("")
        self.cluster.wait_ready()
        expect(echo(self.third), "MCP_V8_LOGIN_KEY", LOGIN_HINT)
        expect(self.third.login("web"), "no login key")
        assert login_states(self.first) == ["active", "active", "required"]
        self.third.restart_with_key(f"{'new' * 11} {LOGIN_KEY}")
        expect(echo(self.third), "echoed")

    def test_backup_needs_the_key_and_the_same_url(self) -> None:
        backup = str(self.directory / "backup")
        self.first.admin("backup", "save", backup)
        servers = servers_flag(self.directory / "restored.json", {"web": {"url": self.web.url}, "sse": {"url": self.web.url}})
        node = Node(self.program, servers, directory=self.directory / "restored")
        self.first.admin("backup", "restore", backup, str(node.data))
        self.cleanup.enter_context(node)
        expect(echo(node), "echoed")
        expect(echo(node, "sse"), "`url` has changed")

        node.restart_with_key("")
        expect(echo(node), "no login key", LOGIN_HINT)
        assert not node.login("web")
        assert (node.directory / ".config/mcp-v8/login.key").stat().st_mode & 0o777 == 0o600
        expect(echo(node), "echoed")
        expect(echo(node, "sse"), "another login key")
        node.kill()

    def test_tokens_reach_neither_code_nor_files(self) -> None:
        assert self.first.run("tools.web.leak()", session="s") == "mcpv8_redacted_token mcpv8_redacted_token"
        self.cluster.kill()
        lines = [line for node in self.nodes for line in (node.directory / "audit").read_text().splitlines()]
        actions = {entry["action"] for entry in map(json.loads, lines) if entry.get("target") == {"server": "web"}}
        assert actions == {"Admin.BeginMcpLogin", "Admin.FinishMcpLogin", "Admin.McpLogout"}, actions
        for file in filter(Path.is_file, [*self.directory.rglob("*"), *self.cluster.directory.rglob("*")]):
            contents = file.read_bytes()
            assert SECRET_PREFIX.encode() not in contents and LOGIN_KEY.encode() not in contents, file
