"""The base class of the workloads."""

import itertools
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from dataclasses import replace
from random import Random

from ..client import Reply
from ..history import History, Json, Operation
from ..nodes import Cluster, Node
from ..timing import LivenessError, join, now, sleep_until, spawn

CLIENTS_MAX = 300
FINAL_TASK_STATUSES = ("succeeded", "failed", "cancelled", "dead")


class InconclusiveError(Exception):
    """A scenario's fault missed the critical moment, or an unplanned fault interfered."""


def lost_its_node(task: Json) -> bool:
    """Whether a lease expired, which an overloaded machine can cause without any injected fault."""
    return any(attempt["code"] == "execution_lost" for attempt in task.get("failed_attempts", []))


class Workload(ABC):
    clients_per_sec: float
    # The share of the clients that start at a compute node, whether or not it is still a member.
    compute_share = 0.0

    def __init__(self, cluster: Cluster, history: History) -> None:
        self.cluster = cluster
        self.nodes = cluster.nodes
        self.history = history

    def prepare(self) -> None:  # noqa: B027
        """Runs before the first fault."""

    @abstractmethod
    def client(self, number: int, node: Node, random: Random) -> None:
        """Sends one client's requests, starting at the given node."""

    def finish(self) -> None:  # noqa: B027
        """Reads the final state, after all faults have been healed and all clients have ended."""

    def drive(self, end: float) -> None:
        """Starts clients at a fixed rate without waiting for earlier ones, so that any gap in the writes is the service's."""
        options = self.cluster.options
        rate = self.clients_per_sec * options.rate_scale
        start = now()
        clients: list[threading.Thread] = []
        for index in range(max(1, round((end - start) * rate))):
            sleep_until(start + index / rate)
            clients = [client for client in clients if client.is_alive()]
            if len(clients) < CLIENTS_MAX and now() >= self.cluster.idle_until:
                random = Random(f"{options.seed}-{type(self).__name__}-{index}")
                node = self.nodes[index % len(self.nodes)]
                if self.cluster.compute_nodes and random.random() < self.compute_share:
                    node = random.choice(self.cluster.compute_nodes)
                clients.append(spawn(self.client, index + 1, node, random))
        join(clients)

    def send(self, operation: Operation, node: Node, method: str, path: str, body: object = None) -> Reply:
        """Sends a request once, and records it."""
        operation.node = node.name
        self.history.append(operation)
        reply = node.request(method, path, body, operation.idempotency_key)
        operation.end = now()
        operation.code = reply.code
        operation.outcome = reply.outcome
        operation.replayed = reply.replayed
        return reply

    def rotation(self, first: Node) -> Iterator[Node]:
        """The nodes for successive attempts, with a pause between them."""
        start = self.nodes.index(first) + 1 if first in self.nodes else 0
        for node in itertools.chain([first], itertools.islice(itertools.cycle(self.nodes), start, None)):
            yield node
            time.sleep(0.2)

    def retry(self, subject: str, first: Node, attempt: Callable[[Node], Reply]) -> Reply:
        deadline = self.cluster.deadline()
        nodes = (node for node in self.rotation(first) if not node.is_frozen)
        while not (reply := attempt(next(nodes))).is_final:
            if now() > deadline:
                raise LivenessError(f"{subject} still gets {reply.code}")
        return reply

    def send_until_final(self, operation: Operation, first: Node, method: str, path: str, body: object = None) -> Reply:
        """Retries a request, and records each attempt."""
        return self.retry(f"{method} {path}", first, lambda node: self.send(replace(operation, start=now()), node, method, path, body))

    def post(self, operation: Operation, first: Node, path: str, body: object) -> Json:
        """Retries a request that must succeed, under an idempotency key."""
        operation.idempotency_key = f"{operation.kind}-{operation.name}-{operation.value}"
        reply = self.send_until_final(operation, first, "POST", path, body)
        if reply.outcome != "ok":
            raise RuntimeError(f"POST {path} was refused: {reply}")
        return reply.json

    def get(self, first: Node, path: str) -> Reply:
        """Retries a read without recording it."""
        return self.retry(f"GET {path}", first, lambda node: node.request("GET", path))

    def store_engine(self) -> None:
        """A cluster's first durable step stores the engine. Under load, that would keep all programs waiting through the faults."""
        node = self.nodes[0]
        task = self.post(Operation("setup", "engine"), node, "/api/tasks", {"code": 'await sleep("1s")'})
        self.follow_task(node, task["task_id"], lambda waiting: None)

    def follow_task(self, node: Node, task_id: str, respond: Callable[[Json], None]) -> Json:
        """Returns a task once it has ended. Until then, `respond` receives its `waiting` field."""

        def ended() -> Json | None:
            task = self.get(node, f"/api/tasks/{task_id}").json
            if task["status"] in FINAL_TASK_STATUSES:
                return task
            respond(task.get("waiting", {}))
            return None

        return self.cluster.wait(f"task {task_id} of {type(self).__name__} to end", ended, 0.5)
