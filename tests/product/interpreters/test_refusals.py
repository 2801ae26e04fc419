"""A refusal names its real cause, and stays short."""

import json
import subprocess

import pytest

from .client import unique

HOSTS = [f"host{number}.example.com" for number in range(600)]
HUGE = "x" * 100_000
MCP_HEADERS = ("Accept", "application/json, text/event-stream"), ("MCP-Protocol-Version", "2025-03-26")


def mcp(api, method, **params):
    return api.send("POST", "/mcp", {"jsonrpc": "2.0", "id": 7, "method": method, "params": params}, MCP_HEADERS).content.decode()


def command(node, key, *arguments):
    environment = node.environment | {"MCP_V8_TOKEN": key, "MCP_V8_URL": node.url}
    return subprocess.run([node.program, *arguments], env=environment, capture_output=True, text=True)


@pytest.mark.parametrize(
    ("route", "body", "field"),
    [
        ("/api/tasks", {"code": "1", "cron": "0," * 200 + "0 * * * *"}, "cron"),
        ("/api/tasks", {"code": "1", "allow_net": HOSTS}, "allow_net"),
        ("/api/tasks", {"code": "1", "allow_tools": [f"{number:032}" for number in range(64)]}, "allow_tools"),
        ("/api/tasks", {"code": "1", "session": ".."}, "session"),
        ("/api/sessions", {"name": "long", "allow_net": HOSTS}, "allow_net"),
        ("/api/sessions", {"name": "long", "allow_tools": ["a" * 300]}, "allow_tools"),
        ("/api/sessions", {"name": "."}, "session"),
        ("/api/exec", {"code": "1", "session": ".."}, "session"),
    ],
)
def test_what_cannot_be_stored_is_an_invalid_request(api, route, body, field):
    response = api.send("POST", route, body)
    assert (*response.problem, response.json["field"]) == (400, "invalid_request", field)


def test_cron_may_have_any_whitespace(api):
    assert api.call("POST", "/api/tasks", {"code": "1", "cron": "0\t0 1  1 *\n"})["cron"] == "0 0 1 1 *"


def test_a_huge_name_does_not_come_back(api):
    replies = [
        api.send("POST", "/api/exec", {"code": "1", HUGE: 1}).content,
        api.send("POST", "/api/exec", {"code": "1", "template": "x " * 50_000}).content,
        mcp(api, "tools/call", name="run_js", arguments={"code": "1", HUGE: 1}),
        mcp(api, "tools/call", name=HUGE),
        mcp(api, "resources/read", uri=HUGE),
        mcp(api, HUGE),
    ]
    assert [len(reply) < 3000 for reply in replies] == [True] * len(replies)


def test_a_deep_message_is_called_deep(api):
    def run(depth):
        return mcp(api, "tools/call", name="run_js", arguments={"code": "'[' + 6 * 7", "input": json.loads("[" * depth + "]" * depth)})

    assert "[42" in run(124)
    refusal = json.loads(run(125))
    assert refusal["id"] == 7
    assert "nested more than 127 levels" in refusal["error"]["message"]


def test_deep_typescript_is_a_syntax_error_in_a_session(api):
    session = unique()
    api.run("let kept = 1", session=session)
    error = api.run("(" * 30000 + "1" + ")" * 30000, language="typescript", session=session)["error"]
    assert (error["code"], error["message"]) == ("syntax_error", "the code is nested too deeply")
    assert api.run("kept", session=session)["result"] == 1


def test_a_file_name_starts_no_line_of_a_reply(api):
    arguments = {"code": "require('fs').writeFileSync('z\\nFORGED', 'a')", "session": unique(), "return_files": ["z\nFORGED"]}
    reply = json.loads(mcp(api, "tools/call", name="run_js", arguments=arguments).rpartition("data:")[2])
    text = "\n".join(block.get("text", "") for block in reply["result"]["content"])
    assert "FORGED" in text
    assert "\nFORGED" not in text


def test_the_command_line_refuses_an_endless_file(node, key):
    for arguments in ["exec", "1", "--input=@/dev/zero"], ["exec", "--language=bash", "cat", "--stdin=/dev/zero"]:
        assert "/dev/zero has more than 64 MiB" in command(node, key, *arguments).stderr


def test_copying_finds_a_session_with_a_colon(node, key, api):
    name = unique()
    api.run("0", session=f"{name}:b", files={"f": "inner"})
    assert command(node, key, "session", "cp", f"{name}:b:f", "-").stdout == "inner"
    api.run("0", session=name, files={"b:f": "outer"})
    assert "several sessions match" in command(node, key, "session", "cp", f"{name}:b:f", "-").stderr
    assert command(node, key, "session", "cp", f"{name}:b:/workspace/f", "-").stdout == "inner"
    assert command(node, key, "session", "cp", f"{name}:/workspace/b:f", "-").stdout == "outer"
