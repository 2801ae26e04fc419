"""The kinds of request of bench/overload: what each sends, what a right response is, and which writes must have lasted."""

import json
import random
import re
from collections import Counter
from datetime import datetime
from enum import Enum

from harness import Json
from overload_cluster import Outcome, Owner, Request

from tests.harness.testbed import wait_until

RUN_MS = 50
SESSIONS = 60
TAGS = 200
TAG_BYTES = 60_000
MCP_ROWS = 20_000
# Enough to keep every node busy, and too few to be refused.
CAPACITY_CLIENTS = 12
CAPACITY_TASKS = 120


class Verdict(Enum):
    SERVED = "served"
    REFUSED = "refused"
    UNANSWERED = "unanswered"
    WRONG = "wrong"


def busy_loop(iterations: int) -> str:
    """A fixed amount of work. A loop that watched the clock would get cheaper as the CPUs get busier."""
    return f"(() => {{ let x = 1; for (let i = 0; i < {iterations}; i++) x = Math.imul(x, 31) ^ i; return x }})();"


def calibrated_work(owner: Owner) -> str:
    """Returns code that takes RUN_MS of one CPU on this machine."""
    iterations = 30_000_000
    fastest_ms = min(owner.call("/api/exec", {"code": busy_loop(iterations)})["duration_ms"] for _ in range(6))
    return busy_loop(round(iterations * RUN_MS / fastest_ms))


class Kind:
    title: str
    request: Request

    def __init__(self, owner: Owner, work: str) -> None:
        self.owner = owner
        self.work = work
        self.request = self.build_request()

    def build_request(self) -> Request:
        raise NotImplementedError

    def is_right(self, outcome: Outcome) -> bool:
        """Judges a response whose status is a success."""
        raise NotImplementedError

    def is_refusal(self, outcome: Outcome) -> bool:
        return outcome.status == 429 and outcome.retry_after_secs is not None

    def verdict(self, outcome: Outcome) -> Verdict:
        if not outcome.status:
            return Verdict.UNANSWERED
        if self.is_refusal(outcome):
            return Verdict.REFUSED
        return Verdict.SERVED if outcome.status in (200, 201) and self.is_right(outcome) else Verdict.WRONG

    def served(self, outcomes: list[Outcome]) -> list[Outcome]:
        return [outcome for outcome in outcomes if self.verdict(outcome) is Verdict.SERVED]

    def measure_capacity(self, seconds: float) -> tuple[float, list[Outcome]]:
        """Returns the requests that a closed loop gets served in a second, and the outcomes of all that it sent."""
        warm_up_secs = seconds / 4
        outcomes = self.owner.flood(self.request, warm_up_secs + seconds, clients=CAPACITY_CLIENTS).outcomes()
        return sum(0 <= outcome.ended_secs - warm_up_secs < seconds for outcome in self.served(outcomes)) / seconds, outcomes

    def finished_during(self, outcomes: list[Outcome], started_unix_secs: float, seconds: float) -> int:
        """Counts what was served during the load. The queues' contents at its end would flatter a short test."""
        return sum(outcome.ended_secs < seconds for outcome in self.served(outcomes))

    def mismatches(self, served: list[Outcome], has_unknown: bool) -> list[str]:
        """Compares the stored data with all acknowledged writes. With `has_unknown`, other writes may have happened too."""
        return []


def differs(stored: int, acknowledged: int, has_unknown: bool) -> bool:
    return stored < acknowledged if has_unknown else stored != acknowledged


class Stateless(Kind):
    title = "Stateless runs"

    def build_request(self) -> Request:
        return Request("/api/exec", {"code": f"{self.work} 1 + 2"})

    def is_right(self, outcome: Outcome) -> bool:
        return bool(json.loads(outcome.text).get("result") == 3)


class SmallSession(Stateless):
    title = "Runs in one session"

    def build_request(self) -> Request:
        return Request("/api/exec", {"code": f"{self.work} 1 + 2", "session": "first"})


class Sessions(Kind):
    title = f"Runs in {SESSIONS} sessions"

    def build_request(self) -> Request:
        return Request("/api/exec", {"code": f"{self.work} ++count", "session": "s{turn}"}, turns=SESSIONS)

    def is_right(self, outcome: Outcome) -> bool:
        return isinstance(json.loads(outcome.text).get("result"), int)

    def measure_capacity(self, seconds: float) -> tuple[float, list[Outcome]]:
        for turn in range(SESSIONS):
            self.owner.call("/api/exec", {"code": "var count = 0", "session": f"s{turn}"})
        return super().measure_capacity(seconds)

    def mismatches(self, served: list[Outcome], has_unknown: bool) -> list[str]:
        runs = Counter(outcome.turn for outcome in served)
        counts = {turn: self.owner.call("/api/exec", {"code": "count", "session": f"s{turn}"})["result"] for turn in range(SESSIONS)}
        return [
            f"the session s{turn} counted {count} runs, and {runs[turn]} were acknowledged"
            for turn, count in counts.items()
            if differs(count, runs[turn], has_unknown)
        ]


class Tags(Kind):
    title = "Tags of 60 KB"

    def build_request(self) -> Request:
        return Request("/api/tags/t{turn}", {"value": random.Random(0).randbytes(TAG_BYTES // 2).hex()}, "PUT", TAGS)

    def is_right(self, outcome: Outcome) -> bool:
        return bool(json.loads(outcome.text).get("name") == f"t{outcome.turn}")

    def mismatches(self, served: list[Outcome], has_unknown: bool) -> list[str]:
        # Sorting leaves each tag's highest version in the dictionary.
        newest = dict(sorted((outcome.turn, json.loads(outcome.text)["version"]) for outcome in served))
        tags = {turn: self.owner.call(f"/api/tags/t{turn}") for turn in newest}
        return [
            f"the tag t{turn} has version {tag['version']} or another value, and version {newest[turn]} was acknowledged"
            for turn, tag in tags.items()
            if differs(tag["version"], newest[turn], has_unknown) or tag["value"] != self.request.body["value"]
        ]


class McpCalls(Kind):
    title = "MCP calls of 1 MB"

    def build_request(self) -> Request:
        rows = [{"id": number, "name": f"customer {number}", "total": number % 997} for number in range(MCP_ROWS)]
        call = {"name": "run_js", "arguments": {"code": f"{self.work} input.length", "input": rows}}
        message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
        return Request("/mcp", message, accept="application/json, text/event-stream")

    @staticmethod
    def result(outcome: Outcome) -> Json:
        """The response is JSON, or an event stream that ends with it."""
        messages = re.findall(r"^(?:data: ?)?(\{.*)$", outcome.text, re.MULTILINE)
        return json.loads(messages[-1]).get("result", {}) if messages else {}

    def is_right(self, outcome: Outcome) -> bool:
        """A warning about the time in the queue may follow the result."""
        texts = [block.get("text", "") for block in self.result(outcome).get("content", [])]
        return [text.partition("\n\nWarning: the execution waited")[0] for text in texts] == [f"Result:\n{MCP_ROWS}"]

    def is_refusal(self, outcome: Outcome) -> bool:
        """Once a call has been read, MCP reports its refusal to the model as a tool error, with the time to wait."""
        is_tool_error = outcome.status == 200 and self.result(outcome).get("isError", False)
        return super().is_refusal(outcome) or (is_tool_error and bool(re.search(r"(queue_full|overloaded).*Try again in", outcome.text)))


def unix_secs(timestamp: str) -> float:
    return datetime.fromisoformat(timestamp).timestamp()


class Tasks(Kind):
    """A task is acknowledged when it is stored, but capacity is the rate at which tasks finish."""

    title = "Tasks"

    def build_request(self) -> Request:
        return Request("/api/tasks", {"code": f"{self.work} 1 + 2"})

    def is_right(self, outcome: Outcome) -> bool:
        return "task_id" in json.loads(outcome.text)

    def tasks(self) -> list[Json]:
        page = self.owner.call("/api/tasks?limit=1000")
        tasks: list[Json] = page["tasks"]
        while cursor := page.get("next_cursor"):
            page = self.owner.call(f"/api/tasks?limit=1000&cursor={cursor}")
            tasks += page["tasks"]
        return tasks

    def measure_capacity(self, seconds: float) -> tuple[float, list[Outcome]]:
        outcomes = self.owner.flood(self.request, 1, rate=CAPACITY_TASKS).outcomes()
        wait_until("the tasks to finish", lambda: all("finished_at" in task for task in self.tasks()), interval_secs=2)
        tasks = self.tasks()
        elapsed_secs = max(unix_secs(task["finished_at"]) for task in tasks) - min(unix_secs(task["created_at"]) for task in tasks)
        return len(tasks) / elapsed_secs, outcomes

    def finished_during(self, outcomes: list[Outcome], started_unix_secs: float, seconds: float) -> int:
        succeeded = (task for task in self.tasks() if task["status"] == "succeeded")
        return sum(0 <= unix_secs(task["finished_at"]) - started_unix_secs < seconds for task in succeeded)

    def mismatches(self, served: list[Outcome], has_unknown: bool) -> list[str]:
        statuses = {task["task_id"]: task["status"] for task in self.tasks()}
        acknowledged = {json.loads(outcome.text)["task_id"] for outcome in served}
        ends = Counter(statuses.get(task_id, "missing") for task_id in acknowledged)
        found = [f"{count} tasks are {status}" for status, count in ends.items() if status not in ("queued", "running", "succeeded")]
        if not has_unknown and (refused := statuses.keys() - acknowledged):
            found.append(f"{len(refused)} tasks exist although they were refused")
        return found


# Tasks come last, because their backlog outlasts the load.
KINDS: dict[str, type[Kind]] = {"stateless": Stateless, "sessions": Sessions, "tags": Tags, "mcp": McpCalls, "tasks": Tasks}
