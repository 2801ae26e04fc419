"""Each person in Open WebUI is an owner, whom its key reaches only under /open-webui."""

import os
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

import pytest

from tests.harness.testbed import ROOT, Node

from .client import Client, unique
from .conftest import client_of

SECRET = "the salaries of 2026"
CONFIG = f"""
auth = ["keys"]
quotas.small.sessions = 2

[mcp_servers.notes]
command = "{sys.executable}"
args = ["{ROOT}/tests/harness/mcp_servers/upstream.py"]
owners = ["granted"]
"""


def run_js(api: Client, person: str, code: str, context: str = "chat:7") -> str:
    text: str = api.chat(person, context).call("POST", "/run/js", {"code": code})["text"]
    return text


def session_path(person: str) -> str:
    return f"/api/sessions/{quote(f'open-webui/{person}/chat:7', safe='')}"


def store_secret(api: Client, person: str) -> None:
    assert SECRET in run_js(api, person, f"var secret = {SECRET!r}; require('fs').writeFileSync('secret.txt', secret); secret")


def assert_key_cannot_read(api: Client, person: str, heap: str) -> None:
    name, path = f"open-webui/{person}/chat:7", session_path(person)
    for target, code in ({"session": name}, "forbidden"), ({"heap": heap}, "heap_not_found"), ({"heap": heap[:12]}, "heap_not_found"):
        arguments = {"code": "secret", **target}
        call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "run_js", "arguments": arguments}}
        assert api.call("POST", "/mcp", call)["result"]["content"][0]["text"].startswith(code), target
        assert api.send("POST", "/api/exec", arguments).json["code"] == code, target
    for route in "", "/files/secret.txt", "/log", "/reflog", "/variables", "/export":
        assert api.send("GET", path + route).problem == (403, "forbidden"), route
    assert api.send("POST", "/api/sessions", {"name": name}).problem == (403, "forbidden")
    for listing in "/api/sessions", "/api/executions":
        assert person.encode() not in api.send("GET", listing).content, listing
    assert SECRET in run_js(api, person, "secret")


@pytest.fixture(scope="module")
def configured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    config: Path = tmp_path_factory.mktemp("chats") / "config.toml"
    config.write_text(CONFIG)
    with Node(os.environ["PROGRAM"], f"--config={config}") as node:
        yield node


def test_the_key_reaches_a_chat_only_under_the_prefix(api: Client, admin: Client) -> None:
    person = unique()
    store_secret(api, person)
    heap = admin.call("GET", session_path(person), owner=f"open-webui:application/{person}")["heap"]
    assert_key_cannot_read(api, person, heap)
    assert api.send("GET", session_path(person), owner=f"open-webui:application/{person}").problem == (403, "forbidden")
    assert run_js(admin, person, "typeof secret") == "Result:\nundefined"


def test_long_ids_stay_apart(api: Client) -> None:
    person = unique() * 7
    store_secret(api, f"{person}a")
    assert run_js(api, f"{person}b", "typeof secret") == "Result:\nundefined"
    assert SECRET in run_js(api, f"{person}a", "secret")


def test_each_person_has_a_process_of_the_servers_that_the_key_may_use(configured: Node) -> None:
    granted, other = (client_of(configured, configured.create_key(name)) for name in ("granted", "other"))
    count = "(await tools.notes.count()).count"
    counts = [run_js(granted, person, count, context) for person, context in (("ana", "chat:1"), ("ben", "chat:1"), ("ana", "chat:2"))]
    assert counts == ["Result:\n1", "Result:\n1", "Result:\n2"]
    assert granted.run(count)["result"] == 1
    assert other.chat("ana", None).call("POST", "/run/js", {"code": count})["is_error"]


def test_people_share_the_quotas_and_the_erasure_of_the_key(configured: Node) -> None:
    small = client_of(configured, configured.create_key("small"))
    admin = client_of(configured, configured.create_key("operator", "--role=admin"))
    for person in "ana", "ben":
        store_secret(small, person)
    third = small.chat("cy", "chat:7")
    assert third.send("POST", "/run/js", {"code": "1"}).problem == (429, "quota_exceeded")

    def erase(owner: str) -> list[str]:
        configured.cli("admin", "--directory-path", configured.data, "erase", "owner", owner, "--yes")
        owners = [session["belongs_to"] for session in admin.call("GET", "/api/sessions")["sessions"]]
        return [owner for owner in owners if "small" in owner]

    assert erase("open-webui:small/ana") == ["open-webui:small/ben"]
    assert third.call("POST", "/run/js", {"code": "1"})["text"] == "Result:\n1"
    assert erase("small") == []
