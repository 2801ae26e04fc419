"""The chats that 0.7.0 stored under the owner of Open WebUI's key."""

import os

from tests.harness.releases import released
from tests.harness.testbed import Cluster, wait_until

from .conftest import client_of
from .test_chat_owners import SECRET, assert_key_cannot_read, run_js, session_path, store_secret


def test_chats_move_to_their_people_after_a_rolling_upgrade() -> None:
    cluster = Cluster(os.environ["PROGRAM"], "--auth=keys", size=2)
    new, old = cluster.nodes
    old.program = released(7, cluster.directory)
    with cluster:
        key = cluster.create_key("application")
        api, old_api = client_of(new, key), client_of(old, key)
        admin = client_of(new, cluster.create_key("operator", "--role=admin"))
        heaps = {}
        for person, writer, reader in ("anabel", old_api, api), ("benedict", api, old_api), ("cyril", old_api, api):
            store_secret(writer, person)
            assert SECRET in run_js(reader, person, "secret")
            heaps[person] = api.call("GET", session_path(person))["heap"]
        api.call("DELETE", session_path("cyril"))
        deleted_chat = heaps.pop("cyril")
        deleted_own = api.run("var own = 7", session="own")["heap"]
        api.call("DELETE", "/api/sessions/own")

        old.stop()
        old.program = new.program
        old.restart()
        wait_until("the chats to move", lambda: api.send("GET", "/api/sessions").json.get("sessions") == [])
        owners = [session["belongs_to"] for session in admin.call("GET", "/api/sessions")["sessions"]]
        assert owners == [f"open-webui:application/{person}" for person in heaps]
        for person, heap in heaps.items():
            assert_key_cannot_read(api, person, heap)
            assert old_api.chat(person, "chat:7").call("GET", "/files/read", path="secret.txt")["content"] == SECRET
        assert api.send("POST", "/api/exec", {"code": "secret", "heap": deleted_chat}).problem == (404, "heap_not_found")
        assert api.run("own", heap=deleted_own)["result"] == 7
