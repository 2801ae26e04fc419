"""Recovery drills: a standalone node reads every session from a copy of one voter's directory, or from one backup."""

import json
import shutil
import subprocess
import tempfile
from pathlib import Path

from .. import network
from ..client import Reply
from ..history import History, Json, observation
from ..nodes import Node
from ..timing import now, poll
from .cluster import BACKUP_SECS, ManagedCluster, committed_index
from .load import READ, Load


class Auditor:
    def __init__(self, cluster: ManagedCluster, history: History, load: Load) -> None:
        self.cluster = cluster
        self.history = history
        self.load = load

    def audit(self, voters: list[Node], with_backup: bool) -> None:
        """The load must be stopped, because status cannot vouch for blobs that are written after it."""
        cutoff = now()
        status = self.cluster.wait_healthy()
        with tempfile.TemporaryDirectory(dir=self.cluster.directory) as directory:
            copies = Path(directory)
            self.cluster.wait("packing to finish", lambda: self.copy_voters(voters, committed_index(status), copies))
            for voter in voters:
                self.recover(f"voter {voter}", cutoff, "unsafe-recover", "--i-know-that-the-majority-is-lost", copies / voter.name)
        if with_backup and (backup := self.wait_for_backup(status)):
            self.recover("the newest backup", cutoff, "backup", "restore", backup)

    def copy_voters(self, voters: list[Node], index: int, copies: Path) -> bool:
        """Returns whether the copies show the state that a healthy status described, at the index or later."""
        blobs = self.cluster.query("contents")["blobs"]
        if any(node["applied_index"] < index for node in self.cluster.wait_healthy()["nodes"]):
            return False
        for voter in voters:
            copy = copies / voter.name
            shutil.rmtree(copy, ignore_errors=True)
            copy.mkdir()
            with voter.frozen():
                self.cluster.wait(f"{voter} to freeze", voter.is_suspended, 0.01)
                entries = [str(path) for path in voter.data.iterdir() if path.name not in ("blobs", "reserve")]
                network.execute("cp", "--archive", *entries, str(copy))
                network.execute("cp", "--archive", "--link", str(voter.data / "blobs"), str(copy))
        return bool(self.cluster.query("contents")["blobs"] == blobs)

    def wait_for_backup(self, status: Json) -> Path | None:
        """Returns the newest scheduled backup once it has the writes that preceded the status. The next call deletes it."""
        pinned = self.cluster.directory / "pinned"
        rejected: set[int] = set()

        def newest_if_current() -> Path | None:
            shutil.rmtree(pinned, ignore_errors=True)
            # The links keep the files when the leader prunes them. If it does so meanwhile, the next poll starts again.
            if subprocess.run(["cp", "--archive", "--link", self.cluster.backups, pinned], capture_output=True).returncode:
                return None
            newest = max(pinned.glob("*.mcpv8"), key=lambda path: path.stat().st_mtime_ns, default=None)
            if newest is None or newest.stat().st_mtime_ns in rejected:
                return None
            verified = self.cluster.offline_admin("backup", "verify", "--json", newest)
            if verified.returncode:
                return None
            summary = json.loads(verified.stdout)
            if summary["cluster_id"] == status["cluster_id"] and summary["index"] >= committed_index(status):
                return newest
            rejected.add(newest.stat().st_mtime_ns)
            return None

        backup = poll(newest_if_current, self.cluster.deadline() + BACKUP_SECS, 1)
        detail = f"index {committed_index(status)}, files {[path.name for path in pinned.glob('*')]}"
        self.history.append(observation("expectation", "missing backup", backup is not None, detail))
        return backup

    def recover(self, source: str, cutoff: float, *command: str | Path) -> None:
        node = self.cluster.recovery_node
        shutil.rmtree(node.data, ignore_errors=True)
        done = self.cluster.offline_admin(*command, node.data, "--node-id", node.name)
        self.history.append(observation("expectation", "failed recovery", not done.returncode, f"{source}: {done.stderr}{done.stdout}"))
        if done.returncode:
            return
        node.start()
        try:
            self.cluster.wait(f"the node recovered from {source}", node.is_ready)
            self.read_sessions(node, source, cutoff)
        finally:
            node.kill()

    def read_sessions(self, node: Node, source: str, cutoff: float) -> None:
        deadline = self.cluster.deadline()

        def read(session: str) -> Reply:
            def request() -> Reply:
                return node.request("POST", "/api/exec", {"session": session, "code": READ})

            return poll(lambda: reply if (reply := request()).status not in (503, 504) else None, deadline, 1) or request()

        for session in self.load.sessions():
            reply = read(session)
            self.history.append(observation("recovered", session, cutoff, reply.json.get("result", str(reply)), source))
