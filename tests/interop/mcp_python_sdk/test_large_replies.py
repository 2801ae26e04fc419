"""Tests that the official Python SDK, which limits an event to 1 MiB, receives large replies."""

import base64
import os
import time
import unittest
import uuid

import httpx2

from mcp import Client
from tests.harness.testbed import Node

MODES = ("2026-07-28", "legacy")
PIXEL = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8BQDwAEhQGAhKmMIQAAAABJRU5ErkJggg=="
IMAGE = base64.b64decode(PIXEL).ljust(850_000, b"\7")
MAKE_IMAGE = f"const image = Buffer.alloc({len(IMAGE)}, 7); image.write('{PIXEL}', 'base64'); const blob = new Blob([image]);"


class LargeReplyTest(unittest.IsolatedAsyncioTestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Node(os.environ["PROGRAM"]))
        cls.url = f"{cls.node.url}/mcp"

    async def assert_receives_image(self, mode, code, **options):
        with self.subTest(mode=mode, code=code):
            async with Client(self.url, mode=mode) as client:
                result = await client.call_tool("run_js", {"code": f"{MAKE_IMAGE} {code}; blob"}, **options)
            images = [base64.b64decode(block.data) for block in result.content if block.type == "image"]
            self.assertTrue(images == [IMAGE], result.content[0])

    async def test_image(self):
        async def on_progress(*_details):
            pass

        for mode in MODES:
            for code in "", "console.log('drawn')", "await sleep(2500)":
                await self.assert_receives_image(mode, code)
            await self.assert_receives_image(mode, "await sleep(2500)", progress_callback=on_progress)

    async def test_image_after_output_and_keep_alives(self):
        await self.assert_receives_image(MODES[0], "console.log('drawing'); await sleep(12000)")

    async def test_resource(self):
        block = os.urandom(1000)
        code = "require('fs').writeFileSync('data.bin', Buffer.alloc(1e7, input, 'hex'))"
        for mode in MODES:
            session = uuid.uuid4().hex
            async with Client(self.url, mode=mode) as client:
                await client.call_tool("run_js", {"code": code, "input": block.hex(), "session": session})
                result = await client.read_resource(f"workspace://{session}/data.bin")
            self.assertTrue(base64.b64decode(result.contents[0].blob) == block * 10_000, mode)

    async def test_output_still_arrives_while_the_code_runs(self):
        times = []

        async def on_log(_params):
            times.append(time.monotonic())

        for options in {"mode": MODES[0], "log_level": "info"}, {"mode": "legacy"}:
            times.clear()
            async with Client(self.url, logging_callback=on_log, **options) as client:
                await client.call_tool("run_js", {"code": "console.log('early'); await sleep(3000)"})
                self.assertGreater(time.monotonic() - times[0], 1, options)

    def test_revoking_the_key_ends_a_slow_json_reply(self):
        node = self.enterContext(Node(os.environ["PROGRAM"], "--auth=keys"))
        meta = {"io.modelcontextprotocol/protocolVersion": MODES[0], "io.modelcontextprotocol/clientCapabilities": {}}
        params = {"name": "run_js", "arguments": {"code": "await sleep(25000)"}, "_meta": meta}
        headers = {
            "Accept": "application/json, text/event-stream",
            "Authorization": f"Bearer {node.create_key('ana')}",
            "MCP-Protocol-Version": MODES[0],
            "Mcp-Method": "tools/call",
            "Mcp-Name": "run_js",
        }
        request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
        with httpx2.stream("POST", f"{node.url}/mcp", json=request, headers=headers, timeout=60) as response:
            self.assertEqual((response.status_code, response.headers["content-type"]), (200, "application/json"))
            node.cli("key", "revoke", "ana", "--directory-path", node.data)
            self.assertEqual(response.read().strip(), b"")
