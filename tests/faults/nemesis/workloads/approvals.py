"""Tasks whose call of an MCP tool needs an approval. Each approval permits one sending.

* `approve` and `deny`: the value is the approval's id.
* `note` and `pay`: a call that a server received. The value is the server's pid.
* `order-ended`: the value is the task's status, and the result is the tool's reply or the call's error code.
* `lease-expired`: the node was frozen before it could send the call, until the task had ended.
* `server-alive`: the value is the pid of the session's server, which outlived a task that met no fault.
"""

import json
import time
from collections.abc import Iterator
from pathlib import Path
from random import Random

from ..history import History, Json, Operation, by_name, observation, of_kind
from ..nodes import Node
from ..timing import STARTED
from .base import InconclusiveError, Workload, lost_its_node


def is_running(pid: int | str) -> bool:
    try:
        return b"tool_server.py" in Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return False


def payment_code(server: str) -> str:
    return f"await tools.{server}.pay({{ order: input }}).catch(error => error.cause?.code ?? String(error))"


class Approvals(Workload):
    clients_per_sec = 0.6

    def prepare(self) -> None:
        self.store_engine()

    def client(self, number: int, node: Node, random: Random) -> None:
        order = f"order{number}"
        task_id = self.submit(order, node, {"code": payment_code("shop")})
        self.complete(order, node, task_id, approves=random.random() < 0.8, resends=random.random() < 0.5)

    def submit(self, order: str, node: Node, body: Json) -> str:
        return str(self.post(Operation("order", order), node, "/api/tasks", {**body, "input": order})["task_id"])

    def wait_for_approval(self, node: Node, task_id: str) -> Json:
        def approvals() -> list[Json]:
            return list(self.get(node, f"/api/tasks/{task_id}").json.get("waiting", {}).get("approvals", []))

        return self.cluster.wait(f"task {task_id} to ask for an approval", approvals)[0]

    def decide(self, order: str, node: Node, task_id: str, approval: Json, approves: bool) -> None:
        operation = Operation("approve" if approves else "deny", order, approval["approval_id"])
        self.send_until_final(operation, node, "POST", f"/api/tasks/{task_id}/approvals/{operation.value}", {"approve": approves})

    def complete(self, order: str, node: Node, task_id: str, *, approves: bool, resends: bool) -> Json:
        """Decides the task's approvals until it ends."""

        def decide_all(waiting: Json) -> None:
            for approval in waiting.get("approvals", []):
                self.decide(order, node, task_id, approval, resends if approval["kind"] == "outcome" else approves)

        task = self.follow_task(node, task_id, decide_all)
        report = task.get("report", {})
        self.history.append(observation("order-ended", order, task["status"], report.get("result", report)))
        return task

    def freeze_before_call(self, order: str, node: Node, random: Random) -> None:
        """Freezes a node while it starts the server for an approved call, until the task has ended on another node."""
        tools = self.cluster.tools
        task_id = self.submit(order, node, {"code": payment_code("slow")})
        approval = self.wait_for_approval(node, task_id)
        pids = [path.name.removeprefix("slow.pid-") for path in tools.glob("slow.pid-*")]
        (tools / "slow.hold").touch()
        self.cluster.wait("the tool servers to exit", lambda: not any(map(is_running, pids)))
        # A node refuses calls for a moment after a server has exited.
        time.sleep(1)
        self.decide(order, node, task_id, approval, True)
        held = self.cluster.wait("a tool server to start", lambda: next(tools.glob("slow.held-by-*"), None))
        victim = self.cluster.node(held.name.removeprefix("slow.held-by-"))
        with victim.frozen():
            held.unlink()
            self.complete(order, victim.others()[0], task_id, approves=True, resends=random.random() < 0.5)
            self.history.append(observation("lease-expired", order, node=victim.name))
        # A later call through the same server gives the stale call time to arrive.
        barrier = {"code": 'await tools.slow.note({ order: "barrier" })'}
        self.cluster.wait(f"{victim} to call a tool", lambda: victim.request("POST", "/api/exec", barrier).json.get("result"))

    def resume_in_session(self, order: str, node: Node, random: Random) -> None:
        """Lets a task park between two calls to a server with `per = "session"`."""
        term = self.cluster.survey().term
        pause = random.choice(["", 'await sleep("2s");'])
        code = f"await tools.cart.note({{ order: input }}); {pause} {payment_code('cart')}"
        task_id = self.submit(order, node, {"code": code, "session": order})
        self.wait_for_approval(node, task_id)
        # The approver is slow enough for the task to give up its process.
        time.sleep(2.5)
        task = self.complete(order, node, task_id, approves=True, resends=False)
        calls = [call for call in received_calls(self.cluster.tools) if call.name == order]
        has_moved = len({call.node for call in calls}) > 1
        if lost_its_node(task) or (has_moved and self.cluster.survey().term != term) or not is_running(calls[0].value):
            raise InconclusiveError("the task's node or server was lost")
        self.history.append(observation("server-alive", order, calls[0].value))


def received_calls(directory: Path) -> Iterator[Operation]:
    """The calls that the tool servers have recorded."""
    path = directory / "calls.jsonl"
    for record in map(json.loads, path.read_text().splitlines() if path.exists() else []):
        call = observation(record["tool"], record["order"], record["pid"], node=record["node"])
        call.start = call.end = record["time"] - STARTED
        yield call


def check(history: History) -> Iterator[str]:
    for order, operations in by_name(history, "approve", "deny", "pay", "order-ended", "lease-expired", "server-alive").items():
        payments = sorted(of_kind(operations, "pay"), key=lambda payment: payment.end)
        approvals = [approval for approval in of_kind(operations, "approve") if approval.outcome != "refused"]
        for count, payment in enumerate(payments, 1):
            granted = len({approval.value for approval in approvals if approval.start < payment.end})
            if count > granted:
                yield f"unapproved call: {payment} is sending {count} after {granted} approvals"
            if any(expired.node == payment.node for expired in of_kind(operations, "lease-expired")):
                yield f"call without a lease: {payment} was sent after its task had ended on another node"
            for server in of_kind(operations, "server-alive"):
                if server.value != payment.value:
                    yield f"wrong server: {payment} did not reach its session's server, process {server.value}"
        valid_results = [f"receipt for {order}"] if payments else []
        if of_kind(operations, "deny"):
            valid_results = ["outcome_unknown" if approvals else "approval_denied"]
        for ended in of_kind(operations, "order-ended"):
            if ended.value != "succeeded" or ended.result not in valid_results:
                yield f"wrong call result: {order} is {ended.value} with {ended.result!r} after {len(payments)} sendings"
