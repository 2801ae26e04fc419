"""Each kind of warning reaches the caller once, however the code runs."""

import os
import socketserver
import threading
from collections.abc import Iterator
from typing import Any, NamedTuple

import pytest

from tests.harness.testbed import Node
from tests.product.python.client import Client

from .fixtures import program, unique

Reply = dict[str, Any]

REPEATED = "earlier attempts had no effect"
# The objects of the two lists alternate in memory, so a collection that frees one list touches every page of the other.
INTERLEAVED = "var live = [], dead = []; for (let i = 0; i < 40000; i++) { live.push(Array(40).fill(i)); dead.push(Array(40).fill(i)); } 0"
TOUCHED_PAGES_MAX = 1024
# Makes that collection due, but is too small for V8 to start one by itself.
OVERSIZED_COLLECTION = "dead = null; var ballast = new ArrayBuffer(30 << 20);"


class Kind(NamedTuple):
    code: str
    phrase: str
    # Whether the code has used nothing outside its process, apart from reading files.
    is_repeatable: bool = False


KINDS = {
    "worker": Kind('require("node:fs").writeFileSync("\\ud800", "")', "half of a surrogate pair", is_repeatable=True),
    "mount": Kind('require("node:fs").readdirSync("/mnt/data")', "directory listings omit", is_repeatable=True),
    "command's files": Kind('require("node:child_process").execSync("mkfifo pipe")', "cannot be stored and were deleted"),
    "command's access": Kind('require("node:child_process").execSync("ls /mnt/data || true")', "shell commands do not see"),
    "lost response": Kind(
        'await fetch(`http://127.0.0.1:${input.closing}/`, { method: "POST" }).catch(() => {})', "got no complete response"
    ),
    "connection": Kind(
        """await new Promise((resolve) => require("node:net").connect(input.closing, "127.0.0.1")
            .on("error", () => {}).on("close", resolve).resume().write("write\\n"))""",
        "ended before its last write was answered",
    ),
}


class Closing(socketserver.BaseRequestHandler):
    """Closes the connection instead of answering."""

    def handle(self) -> None:
        self.request.recv(1 << 16)


class Scene(NamedTuple):
    client: Client
    ports: dict[str, int]

    def run(self, code: str, **fields: object) -> Reply:
        return self.client.run(code, language="javascript", input=self.ports, **fields)

    def run_with_oversized_collection(self, code: str, **fields: object) -> Reply:
        session = unique()
        self.client.call("/api/sessions", {"name": session, "from": "interleaved"})
        return self.run(OVERSIZED_COLLECTION + code, session=session, **fields)


@pytest.fixture(scope="module")
def scene() -> Iterator[Scene]:
    with socketserver.TCPServer(("127.0.0.1", 0), Closing) as server:
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        port = server.server_address[1]
        node = Node(program(), "--allow-commands", "--task-park-ms=100", f"--allow-net=127.0.0.1:{port},tcp://127.0.0.1:{port}")
        mount = node.directory / "mount"
        mount.mkdir()
        (mount / os.fsdecode(b"\xff")).touch()
        node.flags.append(f"--mount=data={mount}")
        with node:
            scene = Scene(Client(node.port), {"closing": port})
            assert scene.run(INTERLEAVED, session="interleaved")["status"] == "completed"
            node.flags.append(f"--touched-pages-max={TOUCHED_PAGES_MAX}")
            node.restart()
            yield scene
        server.shutdown()


def count(reply: Reply, phrase: str) -> int:
    return sum(phrase in warning for warning in reply.get("warnings", []))


def task_report(scene: Scene, code: str, wait: str) -> Reply:
    return scene.client.task(f"{code}; {wait}; 1", language="javascript", input=scene.ports).end()["report"]


WAYS = {
    "stateless run": lambda scene, code: scene.run(f"{code}; 1"),
    "session": lambda scene, code: scene.run(f"{code}; 1", session=unique()),
    "task that parks": lambda scene, code: task_report(scene, code, "await sleep(500)"),
    "task that parks twice": lambda scene, code: task_report(scene, code, "await sleep(300); await sleep(300)"),
}


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("kind", KINDS)
def test_a_warning_reaches_the_caller_once(scene: Scene, kind: str, way: str) -> None:
    reply = WAYS[way](scene, KINDS[kind].code)
    assert (reply["status"], count(reply, KINDS[kind].phrase)) == ("completed", 1), reply


# The node looks for missing access only in a run that can be committed, or has timed out.
@pytest.mark.parametrize("kind", [kind for kind in KINDS if kind != "command's access"])
def test_a_warning_reaches_the_caller_of_a_run_that_is_due_for_a_repeat(scene: Scene, kind: str) -> None:
    code, phrase, is_repeatable = KINDS[kind]
    reply = scene.run_with_oversized_collection(f"{code}; 1")
    expected = ("completed", 1, 1) if is_repeatable else ("failed", 0, 1)
    assert (reply["status"], count(reply, REPEATED), count(reply, phrase)) == expected, reply


def test_a_repeated_run_shows_only_its_last_attempt(scene: Scene) -> None:
    code = "var stamp = String(performance.timeOrigin + performance.now()); console.log(stamp); stamp"
    reply = scene.run_with_oversized_collection(code, separate_output=True)
    assert reply["output"] == reply["stdout"] == reply["result"] + "\n", reply
    assert count(reply, REPEATED) == 1, reply


def test_a_run_that_cannot_be_repeated_succeeds_when_it_is_sent_again(scene: Scene) -> None:
    code = 'require("node:child_process").execSync("true"); 1'
    first = scene.run_with_oversized_collection(code)
    assert first["error"]["code"] == "pages_limit", first
    assert scene.run(OVERSIZED_COLLECTION + code, session=first["session"])["status"] == "completed"


def test_a_waiting_task_shows_its_warnings(scene: Scene) -> None:
    code, phrase, _ = KINDS["mount"]
    task = scene.client.task(f"{code}; await signal('never')", language="javascript")
    task.waiting("parked")
    assert count(scene.client.call(task.path), phrase) == 1
