"""Both SDKs and the Inspector get text or structured replies over each transport."""

import json
import unittest
import uuid

from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import Node, Process, reserve_port

from ..configured_nodes import PROGRAM
from ..tool_results import text_of
from .sdk_client import SDK_1, SDK_2, SDK_2_MODERN, SdkClient, call, remote, stdio


class Transports(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        sse_port = reserve_port()
        node = cls.enterClassContext(Node(PROGRAM, "--auth=keys", f"--sse-port={sse_port}"))
        cls.key = node.create_key("user")
        cls.mcp_url = f"{node.url}/mcp"
        cls.sse_url = f"http://127.0.0.1:{sse_port}/sse"

    def check_text_replies(self, server, *sdks):
        for sdk in sdks:
            with self.subTest(sdk), SdkClient(sdk, server, call("run_js", code="1 + 2"), call("run_js", code="null.x")) as client:
                value, error = client.results()
                self.assertIn("run_js", [tool["name"] for tool in client.events("tool")])
                self.assertEqual(text_of(value), "Result:\n3")
                self.assertTrue(error["isError"])
                self.assertIn("TypeError", text_of(error))
                self.assertNotIn("structuredContent", value | error)

    def test_text_replies_over_stdio(self):
        self.check_text_replies(stdio(), SDK_1, SDK_2_MODERN)

    def test_text_replies_over_http(self):
        self.check_text_replies(remote(self.mcp_url, self.key), SDK_1, SDK_2, SDK_2_MODERN)

    def test_text_replies_over_sse(self):
        self.check_text_replies(remote(self.sse_url, self.key), SDK_1, SDK_2)

    def test_structured_replies_have_notes(self):
        sse, http = (remote(f"{url}?replies=structured", self.key) for url in (self.sse_url, self.mcp_url))
        for sdk, server in (SDK_1, sse), (SDK_2, stdio("--mcp-replies=structured")), (SDK_2_MODERN, http):
            session = f"s-{uuid.uuid4().hex}"
            with self.subTest(sdk), SdkClient(sdk, server, call("run_js", code="1 + 2", session=session)) as client:
                [result] = client.results()
                self.assertEqual(result["structuredContent"]["result"], 3)
                self.assertEqual(result["structuredContent"]["notes"], [f"Session `{session}` is new."])

    def test_url_overrides_the_default_of_the_node(self):
        node = self.enterContext(Node(PROGRAM, "--mcp-replies=structured"))
        for query, is_structured in ("", True), ("?replies=text", False):
            with self.subTest(query), SdkClient(SDK_1, {"url": f"{node.url}/mcp{query}"}, call("run_js", code="1 + 2")) as client:
                [result] = client.results()
                self.assertEqual("structuredContent" in result, is_structured)

    def test_unknown_reply_format_is_refused(self):
        for url in self.mcp_url, self.sse_url:
            with self.subTest(url), SdkClient(SDK_1, remote(f"{url}?replies=txt", self.key)) as client:
                self.assertEqual(client.process.wait(client.timeout_secs), 1)
                self.assertIn("code: 400", client.log())

    def test_inspector(self):
        servers = {
            "stdio": stdio(),
            "http": remote(self.mcp_url, self.key),
            "sse": remote(self.sse_url, self.key),
        }
        for transport, server in servers.items():
            with self.subTest(transport):
                result = run_js_in_inspector({"type": transport, **server}, "1 + 2")
                self.assertEqual(text_of(result), "Result:\n3")
                self.assertNotIn("structuredContent", result)


def run_js_in_inspector(server, code):
    inspector = Process(
        npm_fixture("mcp-sdk") / "node_modules/.bin/mcp-inspector",
        *("--cli", "--config", "mcp.json", "--server", "js"),
        *("--method", "tools/call", "--tool-name", "run_js", "--tool-arg", f"code={code}"),
        environment={"MCP_INSPECTOR_SECRET_STORE": "memory"},
    )
    (inspector.directory / "mcp.json").write_text(json.dumps({"mcpServers": {"js": server}}))
    with inspector:
        assert inspector.process.wait(inspector.timeout_secs) == 0, "the Inspector failed"
        return json.loads((inspector.directory / "stdout").read_text())
