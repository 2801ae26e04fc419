"""Append-only lists in sessions, written by JavaScript or by shell commands.

A run appends its value to several copies of the list. The result of `append`, `command` and `list-get` is a list of copies.
"""

import itertools
import math
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from datetime import datetime
from functools import partial
from random import Random

from ..history import Access, History, Json, Operation, by_name, check_real_time_order, of_kind
from ..nodes import Node
from ..timing import join, now, spawn
from .base import Workload

SETUP = """
import fs from "node:fs";
import { DatabaseSync } from "node:sqlite";
const list = [];
const db = new DatabaseSync("list.db");
db.exec("CREATE TABLE IF NOT EXISTS t (value)");
fs.writeFileSync("list.txt", "");
async function append(value) {
  list.push(value);
  fs.appendFileSync("list.txt", value + "\\n");
  if (value % 3 == 0) await new Promise(resolve => setTimeout(resolve, 30));
  db.prepare("INSERT INTO t VALUES (?)").run(value);
  const file = fs.readFileSync("list.txt", "utf8").split("\\n").slice(0, -1).map(Number);
  return [list, file, db.prepare("SELECT value FROM t ORDER BY rowid").all().map(row => row.value)];
}
"""
# Converting a node's wall-clock time to the harness's clock is inexact.
CLOCK_TOLERANCE_SECS = 0.1
WALL_CLOCK_OFFSET_SECS = time.time() - now()


class Lists(Workload):
    """The copies are an array, a file and an SQLite table."""

    compute_share = 0.25
    clients_per_sec = 10.0
    kind = "append"
    sessions: tuple[str, ...] = ("s1", "s2")
    setup = SETUP

    def request_body(self, value: int) -> Json:
        return {"code": "await append(input)", "input": value}

    def copies(self, report: Json) -> list[list[int]]:
        return list(report["result"])

    def prepare(self) -> None:
        # The second session starts on a compute node, if there is one.
        owners = [self.nodes[0], *self.cluster.compute_nodes, self.nodes[1]]
        for session, node in zip(self.sessions, owners, strict=False):
            report = self.post(Operation("setup", session), node, "/api/exec", {"session": session, "code": self.setup})
            if report["status"] != "completed":
                raise RuntimeError(f"cannot set up the session {session}: {report}")

    def client(self, number: int, node: Node, random: Random) -> None:
        session = self.sessions[number // len(self.nodes) % len(self.sessions)]
        readers = [spawn(self.read, node, session)] if random.random() < 0.3 else []
        key = f"{self.kind}-{number}" if random.random() < 0.5 else None
        nodes = self.rotation(node)
        succeeded = any(self.append(next(nodes), session, number, key) for _ in range(4 if key else 1))
        if succeeded and key and random.random() < 0.15:
            self.append(next(nodes), session, number, key)
        join(readers)

    def append(self, node: Node, session: str, value: int, key: str | None = None) -> bool:
        operation = Operation(self.kind, session, value, idempotency_key=key)
        report = self.send(operation, node, "POST", "/api/exec", {"session": session, **self.request_body(value)}).json
        if report.get("status") == "completed":
            operation.result = self.copies(report)
            operation.accepted = datetime.fromisoformat(report["created_at"]).timestamp() - WALL_CLOCK_OFFSET_SECS
        elif operation.outcome == "ok":
            # A run that was killed has changed nothing.
            operation.outcome = "refused"
        return operation.result is not None

    def read(self, node: Node, session: str) -> None:
        operation = Operation("list-get", session)
        reply = self.send(operation, node, "GET", f"/api/sessions/{session}/files/list.txt")
        if reply.status == 200:
            operation.result = [[int(line) for line in reply.body.split()]]

    def finish(self) -> None:
        values = itertools.count(1_000_000)

        def append_next(node: Node, session: str) -> bool:
            return self.append(node, session, next(values))

        for node, session in itertools.product(self.nodes, self.sessions):
            self.cluster.wait(f"session {session} to accept a run on {node}", partial(append_next, node, session))


class Commands(Lists):
    """The copies are two files and an exported variable. The command pauses between the files, to let faults hit it there."""

    clients_per_sec = 1.5
    kind = "command"
    sessions = ("shell",)
    setup = 'import fs from "node:fs"; fs.writeFileSync("list.txt", "")'

    def request_body(self, value: int) -> Json:
        append = f'echo {value} >>list.txt; sleep 0.1; echo {value} >>copy.txt; export LIST="$LIST {value}"'
        return {"language": "bash", "code": f"{append}; echo $(<list.txt); echo $(<copy.txt); echo $LIST"}

    def copies(self, report: Json) -> list[list[int]]:
        return [[int(word) for word in line.split()] for line in report["output"].splitlines()]


def check(history: History) -> Iterator[str]:
    for session, operations in by_name(history, "append", "command", "list-get").items():
        answered = [operation for operation in operations if operation.result]
        longest: list[int] = max((operation.result[0] for operation in answered), key=len, default=[])
        if duplicates := [value for value, count in Counter(longest).items() if count > 1]:
            yield f"appended twice: {duplicates} in session {session}"
        for operation in answered:
            values = operation.result[0]
            if any(copy != values for copy in operation.result):
                yield f"copies differ: those of {operation} end with {[copy[-3:] for copy in operation.result]}"
            if values != longest[: len(values)]:
                yield f"lost append: the list of {operation} is not a prefix of the longest list"
            if operation.kind != "list-get" and values[-1:] != [operation.value]:
                yield f"wrong reply: {operation} received the reply of another run"
        attempts = defaultdict(list)
        for operation in of_kind(operations, "append", "command"):
            attempts[operation.value].append(operation)
        accesses = [Access(read, read.end, len(read.result[0]), "read") for read in of_kind(answered, "list-get")]
        for position, value in enumerate(longest, 1):
            # The first attempt that was not refused is the earliest that may have appended the value.
            first = next((attempt for attempt in attempts[value] if attempt.outcome != "refused"), None)
            if first is None or (first.replayed and first.accepted < first.start - CLOCK_TOLERANCE_SECS):
                yield f"refused but stored: {value} by {' '.join(map(str, attempts[value]))}"
            else:
                end = min((attempt.end for attempt in attempts[value] if attempt.result), default=math.inf)
                accesses.append(Access(first, end, position, "write"))
        yield from check_real_time_order(accesses)
