"""Runs client.mjs, and reads its events."""

import json
from pathlib import Path
from typing import NamedTuple

from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import Process, wait_until

from ..configured_nodes import PROGRAM


class Sdk(NamedTuple):
    major: int
    protocol: str


# SDK 1 has no option for the protocol version.
SDK_1 = Sdk(1, "2025-11-25")
SDK_2 = Sdk(2, "2025-11-25")
SDK_2_MODERN = Sdk(2, "2026-07-28")
APPROVE = {"action": "accept", "content": {"approve": True}}


def stdio(*flags):
    return {"command": PROGRAM, "args": flags, "env": {"MCP_V8_VERIFY_STATES": "false"}}


def remote(url, key):
    return {"url": url, "headers": {"Authorization": f"Bearer {key}"}}


def through_proxy(cluster):
    return remote(f"{cluster.proxy.url}/mcp", cluster.key)


def call(tool, **arguments):
    return {"name": tool, "arguments": arguments}


class SdkClient(Process):
    """Connects, makes the calls in order, and exits. It supports forms if it has `answers` for them."""

    def __init__(self, sdk, server, *calls, answers=(), answers_after_progress=False):
        plan = {
            "fixture": str(npm_fixture("mcp-sdk")),
            "sdk": sdk.major,
            "protocol": sdk.protocol,
            "server": server,
            "calls": calls,
            "answers": answers,
            "answersAfterProgress": answers_after_progress,
        }
        super().__init__("node", Path(__file__).resolve().with_name("client.mjs"), json.dumps(plan), name=str(sdk))

    def events(self, kind):
        *complete_lines, _ = (self.directory / "stdout").read_text().split("\n")
        return [line["value"] for line in map(json.loads, complete_lines) if line["event"] == kind]

    def results(self):
        """Waits for the client to exit."""
        assert self.process.wait(self.timeout_secs) == 0, f"{self.name} failed"
        return self.events("result")

    def wait_for_progress(self):
        wait_until("progress", lambda: self.events("progress") or not self.is_running())
        assert self.events("progress"), f"{self.name} exited without progress"
