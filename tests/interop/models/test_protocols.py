"""Checks the model protocols from both sides, without a hosted model.

1. The providers' SDKs accept the stand-in.
2. An agent fixes a project through each protocol, despite overload and a cut connection.
3. The SDKs' types accept every request that the agents sent.
"""

import base64
import json
import os

from tests.harness.testbed import ScriptedModel

from . import sdks
from .agent_node import cli, configured_node, http

MODELS = {"anthropic": "claude-sonnet-5-6", "gemini": "gemini-4-hydrogen", "openai": "gpt-6.2-sol", "chat": "chat/local"}
SOURCE = "export const total = (prices) => prices.reduce((a, b) => a - b, 0);\n"
PNG = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAIAAACQd1PeAAAADElEQVR4nGP4z8AAAAMBAQDJ/pLvAAAAAElFTkSuQmCC"
TEST = """import assert from "node:assert";
import test from "node:test";
import { total } from "./cart.js";
test("adds", () => assert.equal(total([1, 2]), 3));
"""


def call(name, **arguments):
    return {"name": name, "input": arguments}


STEPS = [
    {"thinking": "Find it first.", "text": "Looking.", "calls": [call("grep", pattern="reduce"), call("read", file_path="cart.js")]},
    {"calls": [call("edit", file_path="cart.js", old_string="a - b", new_string="a + b")], "faults": ["overload", "cut"]},
    {"calls": [call("run_js", code='require("node:test").run()'), call("read", file_path="dot.png")]},
    {"text": "The test passes now.", "stop": "continuation"},
]
# The reported size makes the agent ask for a summary, which is a request of another shape.
LONG_STEPS = [{"calls": [call("glob", pattern="*.js")], "input_tokens": 199_000}]


def check_agent(program, url, stand_in, protocol):
    # The user's messages outlast the compaction, so the summary needs a script of its own.
    http(f"{stand_in}/scripts", {"failing test": STEPS, "list the files": LONG_STEPS, "replaced by this summary": []})
    ended = cli(program, url, "run", "--project", "shop", "--model", MODELS[protocol], "Make the failing test pass")
    assert f"+{SOURCE.replace('a - b', 'a + b')}" in ended.stdout, ended
    assert "[4] The test passes now." in ended.stderr, ended.stderr
    agent = json.loads(cli(program, url, "list", "--json", "--limit", "1").stdout)[0]
    assert (agent["status"], agent["turns"]) == ("idle", 4) and agent["usage"]["cache_read_tokens"] > 0, agent
    cli(program, url, "send", agent["agent_id"], "Now list the files")
    events = http(f"{url}/api/agents/{agent['agent_id']}/log")["events"]
    results = [event for event in events if event["type"] == "tool_result"]
    assert [it["name"] for it in results if not it["is_error"]] == ["grep", "read", "edit", "run_js", "read", "glob"], results
    assert any(event["type"] == "compaction" for event in events), events


def check_requests(requests, protocol):
    assert [it["fault"] for it in requests if it["fault"]] == ["overload", "cut"], [{**it, "body": None} for it in requests]
    assert any(PNG in json.dumps(request["body"]) for request in requests)
    for request in requests:
        assert request["protocol"] == protocol and sdks.KEY not in json.dumps(request["body"])
        sdks.check_request(protocol, request["body"])
    try:
        sdks.check_request(protocol, {**requests[0]["body"], "misspelled": True})
    except (sdks.MismatchError, ValueError):
        return
    raise AssertionError("the type check accepts an unknown field")


def test_agents_and_sdks_agree_on_each_protocol() -> None:
    program = os.environ["PROGRAM"]
    os.environ["NO_PROXY"] = os.environ["no_proxy"] = "127.0.0.1"
    with ScriptedModel() as model:
        stand_in = model.url
        for use_sdk in sdks.CLIENTS.values():
            http(f"{stand_in}/scripts", sdks.scripts())
            use_sdk(stand_in)
        variables = dict.fromkeys(("ANTHROPIC_API_KEY", "GEMINI_API_KEY", "OPENAI_API_KEY"), sdks.KEY)
        variables |= {"ANTHROPIC_BASE_URL": stand_in, "GOOGLE_GEMINI_BASE_URL": stand_in, "OPENAI_BASE_URL": f"{stand_in}/v1"}
        config = "".join(f'[models.options."{name}"]\neffort = "low"\noutput-tokens = 4000\nvision = true\n' for name in MODELS.values())
        with configured_node(program, variables, config) as node:
            (node.directory / "projects/shop").mkdir()
            for name, text in {"cart.js": SOURCE, "cart.test.js": TEST, "package.json": '{"type": "module"}'}.items():
                (node.directory / "projects/shop" / name).write_text(text)
            (node.directory / "projects/shop/dot.png").write_bytes(base64.b64decode(PNG))
            for protocol in MODELS:
                before = len(http(f"{stand_in}/requests?bodies=0"))
                check_agent(program, node.url, stand_in, protocol)
                requests = http(f"{stand_in}/requests")[before:]
                check_requests(requests, protocol)
                print(f"{protocol}: the SDK accepts the stand-in and {len(requests)} requests")
            assert sdks.KEY not in node.log()
