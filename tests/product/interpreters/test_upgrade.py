"""Requests that 0.6.0 lacked, in a session of its engine."""

import os
from pathlib import Path

from tests.harness.releases import released, upgrade_after_full_stop
from tests.harness.testbed import Cluster

from .client import Client


def test_a_session_of_an_old_engine_moves_files_after_a_migration(tmp_path: Path) -> None:
    with Cluster(released(6, tmp_path), size=1) as cluster:
        [node] = cluster.nodes
        api = Client(node.port)
        api.call("PUT", "/api/sessions/old/files/a", b"1")
        upgrade_after_full_stop(cluster, os.environ["PROGRAM"])

        api.call("PUT", "/api/sessions/old/directories/d")
        separate = {"code": "console.error(1)", "session": "old", "separate_output": True}
        assert api.call("POST", "/api/exec", separate)["stderr"] == "1\n"
        move = {"source": "a", "destination": "d/a"}
        refused = api.send("POST", "/api/sessions/old/move", move)
        assert refused.json["code"] == "engine_unavailable"
        assert "session migrate" in refused.json["detail"]
        node.cli("session", "migrate", "old", "--url", node.url)
        api.call("POST", "/api/sessions/old/move", move)
        assert api.send("GET", "/api/sessions/old/files/d/a").content == b"1"
