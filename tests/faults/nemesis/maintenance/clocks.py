"""The two things that a wrong clock can break: a session with an idle timeout, and a schedule."""

import time

from ..client import Reply
from ..history import History, Json, Operation, observation
from ..nodes import Node
from ..timing import now, poll
from .cluster import ManagedCluster

IDLE_SECS = 8


class ClockProbe:
    def __init__(self, cluster: ManagedCluster, history: History, node: Node, name: str) -> None:
        self.cluster = cluster
        self.history = history
        self.node = node
        self.name = name
        self.schedule = f"/api/tasks/{self.request('POST', '/api/tasks', {'code': '1', 'cron': '*/2 * * * * *'}).json['task_id']}"

    def request(self, method: str, path: str, body: Json | None = None) -> Reply:
        """Prefers the node with the wrong clock."""

        def first_final_reply() -> Reply | None:
            replies = (node.request(method, path, body) for node in [self.node, *self.node.others()])
            return next((reply for reply in replies if reply.is_final), None)

        return self.cluster.wait(f"{method} {path}", first_final_reply)

    def use_session(self) -> None:
        """Keeps a new session in use for longer than its idle timeout."""
        last_use = now()
        session_id = self.request("POST", "/api/sessions", {"name": self.name, "idle_secs": IDLE_SECS}).json["session_id"]
        end = now() + IDLE_SECS + 2
        while now() < end:
            time.sleep(1.5)
            start = now()
            reply = self.request("POST", "/api/exec", {"session": self.name, "session_id": session_id, "code": "1"})
            expiry = last_use + IDLE_SECS
            self.history.append(Operation("keep-alive", self.name, expiry, start=start, end=now(), outcome=reply.outcome, code=reply.code))
            if reply.outcome != "ok":
                return
            last_use = start

    def expect_schedule_to_fire(self) -> None:
        def task_ids() -> set[str]:
            return {run["task_id"] for run in self.request("GET", self.schedule).json.get("runs", [])}

        earlier = task_ids()
        has_fired = bool(poll(lambda: task_ids() - earlier, self.cluster.deadline(), 0.5))
        self.history.append(observation("expectation", "silent schedule", has_fired, self.request("GET", self.schedule).json))

    def close(self) -> None:
        self.request("POST", f"{self.schedule}/cancel")
