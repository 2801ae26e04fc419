"""Three nodes of each release before the previous one are stopped, upgraded and started, as the manual describes.

One node also loses its state, and rebuilds it from the old log. The other two have the state that the old release made of
that log, so equal hashes show that this release applies it in the same way.
"""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.harness.releases import PREVIOUS_FORMAT, released, stop_for_upgrade
from tests.harness.testbed import Cluster, wait_until
from tests.product.python.client import Client, Task

JS = {"language": "javascript"}
# A generator survives only in its own engine.
SETUP = "const numbers = (function* () { for (let n = 1; ; n++) yield n })()"
NEXT = "numbers.next().value"
WAITING = "const seen = ['before']; seen.push(await signal('go')); seen"
# The first formats with these features.
PROGRAMS_AND_FILES = 2
TEMPLATES = 3


class StoredData:
    """Writes through every node of the old release, and checks the result through every upgraded node."""

    def __init__(self, cluster: Cluster, format_number: int) -> None:
        self.clients = [Client(node.port) for node in cluster.nodes]
        self.format_number = format_number
        self.delayed: list[Task] = []
        self.waiting: list[Task] = []

    def write(self) -> None:
        for index, client in enumerate(self.clients):
            self.write_sessions(client, f"s{index}")
            self.write_tasks(client, f"s{index}")
        if self.format_number >= TEMPLATES:
            self.clients[0].call("/api/templates/base", {"code": "const base = 7"}, method="PUT")

    def write_sessions(self, client: Client, name: str) -> None:
        client.result(SETUP, session=name, **JS)
        heap = client.run(NEXT, session=name, **JS)["heap"]
        client.call(f"/api/tags/{name}", {"value": name, "heap": heap}, method="PUT")
        client.call("/api/exec", {"code": NEXT, "session": name}, headers={"Idempotency-Key": "second"})
        client.result(NEXT, session=name, **JS)
        client.call(f"/api/sessions/{name}/reset", {"commit": 3})
        for fork in "fork", "deleted":
            client.call("/api/sessions", {"name": f"{name}-{fork}", "from": name})
        client.call(f"/api/sessions/{name}-fork/rename", {"name": f"{name}-renamed"})
        client.call(f"/api/sessions/{name}-deleted", method="DELETE")
        if self.format_number >= PROGRAMS_AND_FILES:
            client.upload(name, "large", name.encode() * 300_000)

    def write_tasks(self, client: Client, name: str) -> None:
        assert client.task(NEXT, session=f"{name}-renamed", **JS).result() == 3
        self.delayed.append(client.task("1", delay_ms=3_600_000, **JS))
        if self.format_number >= PROGRAMS_AND_FILES:
            self.waiting.append(client.task(WAITING, session=f"{name}-waiting", **JS))
            self.waiting[-1].waiting("parked")

    def listing(self, client: Client) -> dict[str, Any]:
        sessions, tasks = (client.call(f"/api/{kind}")[kind] for kind in ("sessions", "tasks"))
        return {
            "sessions": {session["name"]: (session.get("heap"), session["commits"], session["engine"]) for session in sessions},
            "tasks": {task["task_id"]: task["status"] for task in tasks},
        }

    def check(self) -> None:
        # Each session continues through another node than the one that wrote it.
        for index, client in enumerate([*self.clients[1:], self.clients[0]]):
            name = f"s{index}"
            tag = client.call(f"/api/tags/{name}")
            assert (tag["value"], client.result(NEXT, heap=tag["heap"], **JS)) == (name, 2)
            assert client.result(NEXT, session=name, **JS) == 3
            assert client.result(NEXT, session=f"{name}-renamed", **JS) == 4
            if self.format_number >= PROGRAMS_AND_FILES:
                assert client.download(name, "large") == name.encode() * 300_000
            if self.format_number >= TEMPLATES:
                assert client.result("base", template="base", **JS) == 7
        for task in self.waiting:
            task.signal("go", "after")
            assert task.result() == ["before", "after"]
        for task in self.delayed:
            task.client.call(f"{task.path}/cancel", method="POST")
            assert task.end()["status"] == "cancelled"


def assert_same_state(cluster: Cluster) -> None:
    command = [cluster.nodes[0].program, "admin", "--endpoints", cluster.endpoints, "--json", "hash"]

    def hashes() -> list[dict[str, Any]] | None:
        nodes = json.loads(subprocess.run(command, capture_output=True, text=True).stdout or "{}").get("nodes", [])
        return nodes if len(nodes) == len(cluster.nodes) and all(node.get("hash") for node in nodes) else None

    nodes = wait_until("the hash of each node", hashes, interval_secs=0.5)
    assert len({(node["index"], node["hash"]) for node in nodes}) == 1, nodes
    subprocess.run([*command, "--scan"], check=True, stdout=subprocess.DEVNULL)


@pytest.mark.parametrize("format_number", range(1, PREVIOUS_FORMAT), ids="0.{}.0".format)
def test_data_survives_and_the_log_replays_to_the_same_state(format_number: int, tmp_path: Path) -> None:
    binary = released(format_number, tmp_path)
    old_flags = []
    if format_number == 1:
        # The published engine of 0.1.0 needs AVX-512 under its own node; one with other V8 flags does not.
        subprocess.run([binary, "engine", "--v8-flags=--no-opt", "--save", tmp_path / "engine"], check=True)
        old_flags.append(f"--engine-file={tmp_path / 'engine'}")
    with Cluster(binary, "--runs-max=4", *old_flags) as cluster:
        data = StoredData(cluster, format_number)
        data.write()
        before = data.listing(data.clients[0])
        stop_for_upgrade(cluster)
        binary.unlink()

        replaying = cluster.nodes[-1]
        assert not any((replaying.data / "snapshots").iterdir()), "a snapshot would replace a part of the log"
        shutil.rmtree(replaying.data / "state")
        for node in cluster.nodes:
            node.program = Path(os.environ["PROGRAM"]).absolute()
            node.flags = [flag for flag in node.flags if flag not in old_flags]
        cluster.start()

        assert_same_state(cluster)
        assert not any((replaying.data / "snapshots").iterdir()), "the node has received a snapshot"
        for client in data.clients:
            assert data.listing(client) == before
        data.check()
        assert_same_state(cluster)
