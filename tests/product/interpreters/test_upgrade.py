"""The new requests in a cluster with a node of 0.6.0, and in a session of its engine."""

import os
import subprocess

from tests.harness.testbed import ROOT, Cluster, wait_until

from .client import Client

FORMAT_OF_0_6_0 = "6"


def test_requests_wait_for_the_upgrade():
    cluster = Cluster(os.environ["PROGRAM"], size=2)
    new, old = cluster.nodes
    old.program = cluster.directory / "released"
    subprocess.run([ROOT / "../shared/formats/released.py", FORMAT_OF_0_6_0, "mcp-v8", old.program], check=True)
    with cluster:
        api = Client(new.port)
        Client(old.port).call("PUT", "/api/sessions/old/files/a", b"1")
        api.call("PUT", "/api/sessions/old/directories/d")
        move = {"source": "a", "destination": "d/a"}
        separate = {"code": "console.error(1)", "session": "old", "separate_output": True}
        assert api.send("POST", "/api/sessions/old/move", move).problem == (503, "older_member")
        assert api.send("POST", "/api/exec", separate).problem == (503, "older_member")
        assert api.chat("ana", None).call("POST", "/run/js", {"code": "1"})["text"] == "Result:\n1"

        old.stop()
        old.program = new.program
        old.restart()
        wait_until("the upgrade", lambda: api.send("POST", "/api/exec", separate).status == 200)
        assert api.call("POST", "/api/exec", separate)["stderr"] == "1\n"
        refused = api.send("POST", "/api/sessions/old/move", move)
        assert refused.json["code"] == "engine_unavailable"
        assert "session migrate" in refused.json["detail"]
        new.cli("session", "migrate", "old", "--url", new.url)
        api.call("POST", "/api/sessions/old/move", move)
        assert api.send("GET", "/api/sessions/old/files/d/a").content == b"1"
