"""The checkers' self-test: a valid history must pass, and each planted error must be reported in its own category."""

from dataclasses import replace
from typing import Any

from .history import Json, Operation
from .maintenance.checks import STATELESS
from .report import category, find_anomalies
from .workloads.agents import INTERRUPTED, AgentState
from .workloads.projects import Snapshot, original_text
from .workloads.rows import IN_DOUBT, RESUMED


def edited(path: str, *authors: str) -> str:
    text = original_text(path)
    for author in authors:
        text = text.replace("free", author, 1)
    return text


def snapshot(**changes: str | None) -> Snapshot:
    return Snapshot({"a": edited("a", "first"), "b": edited("b", "first", "person"), **changes}, [])


def program_report(**changes: object) -> Json:
    return {"result": {"responses": ["/p/0", "/p/1", None], "signals": [1, 2], **changes}}


def valid_history() -> dict[str, Operation]:
    """Sequential operations by label. They include the retries and failures that a correct cluster may produce."""
    history: dict[str, Operation] = {}

    def add(label: str, kind: str, name: str, value: object = None, result: object = None, **fields: Any) -> None:
        operation = Operation(kind, name, value, result, "n1", start=len(history), end=len(history) + 0.5, outcome="ok", code="200")
        history[label] = replace(operation, **fields)

    add("put", "tag-put", "t", 10, (1, 10))
    add("swap", "tag-put", "t", 20, (2, 20), if_version=1)
    add("mismatch", "tag-put", "t", 30, if_version=1, outcome="refused", code="version_mismatch")
    add("get", "tag-get", "t", result=(2, 20))
    add("append", "append", "s", 1, [[1], [1]])
    add("unanswered command", "command", "s", 2, outcome="unknown")
    add("command", "command", "s", 3, [[1, 2, 3], [1, 2, 3]])
    add("list", "list-get", "s", result=[[1, 2, 3]])
    add("upload", "upload", "f", "digest")
    add("download", "download", "f", result="digest")
    add("effect", "effect", "p", 0)
    add("keyed effect", "effect", "p", 1, idempotency_key="key")
    add("retried effect", "effect", "p", 1, idempotency_key="key")
    add("resolve", "resolve", "p")
    add("program", "program-ended", "p", "succeeded", program_report())
    add("approval", "approve", "o", "a1")
    add("payment", "pay", "o", 100)
    add("second approval", "approve", "o", "a2", outcome="unknown")
    add("second payment", "pay", "o", 100)
    add("order", "order-ended", "o", "succeeded", "receipt for o")
    add("lease", "lease-expired", "o", node="n2")
    add("server", "server-alive", "o", 100)
    add("agent", "agent-ended", "g", ["write", "bash", "edit"], AgentState("idle", [None, INTERRUPTED, None], [0, 2]))
    add("drain", "drained", "another agent")
    add("locked write", "workspace-write", "g", "running", outcome="refused", code="agent_state")
    add("unlocked write", "workspace-write", "g", "idle")
    add("orphans", "orphans", "workspaces", result=[])
    add("crash", "interrupted-project", "j", result=snapshot(b=edited("b")))
    add("save", "save", "j", "b")
    add("apply", "apply", "j", "first", outcome="unknown")
    add("conflict", "apply", "j", "second", outcome="refused")
    add("undo", "undo", "j", "first", outcome="refused")
    add("project", "final-project", "j", result=snapshot())
    add("insertions", "rows-ended", "r", ["the connection was lost"], [["r", 0, 0], ["r", 1, 0]])
    add("rows", "rows-stored", "r", result=[[0, 0], [1, 0]])
    add("again", "rows-answer", "asked", "again")
    add("asked task", "rows-ended", "asked", [RESUMED], [["asked", 0, 0]])
    add("asked rows", "rows-stored", "asked", result=[[0, 0], [0, 0]])
    add("resumed task", "rows-ended", "resumed", [RESUMED], [["resumed", 0, 0]])
    add("resumed rows", "rows-stored", "resumed", result=[[0, 0], [0, 0]])
    add("retrying run", "rows-ended", "retried", [IN_DOUBT], [["retried", 0, 1]])
    add("retried rows", "rows-stored", "retried", result=[[0, 0], [0, 1]])
    add("interrupted run", "rows-ended", "interrupted", ["run_interrupted"])
    add("interrupted rows", "rows-stored", "interrupted", result=[[0, 0]])
    return history | valid_maintenance_history()


def valid_maintenance_history() -> dict[str, Operation]:
    """It has every permitted repeat and failure. Run N starts at second 10 N."""
    history: dict[str, Operation] = {}
    lost: Json = {"outcome": "unknown", "code": "outcome_unknown"}
    interrupted: Json = {"outcome": "refused", "code": "run_interrupted"}

    def add(label: str, kind: str, start: float, **fields: Any) -> None:
        number = int(start // 10)
        operation = Operation(kind, "m", number, number, "n1", start=start, end=start + 1, outcome="ok", code="200")
        history[label] = replace(operation, **fields)

    def run_with_post(label: str, start: float, name: str = "m", **fields: Any) -> None:
        add(label, "run", start, name=name, **fields)
        add(f"POST of {label}", "post", start + 0.5, name=name, end=start + 0.5)

    add("refusal", "run", 30, outcome="refused", code="draining")
    run_with_post("run", 32)
    add("replay", "run", 34, replayed=True)
    run_with_post("stateless run", 40, STATELESS)
    add("stateless retry", "run", 42, name=STATELESS, **interrupted)
    add("node crash", "window", 50, name="crash", end=61)
    run_with_post("crashed run", 50, **lost)
    add("interrupted retry", "run", 52, **interrupted)
    run_with_post("repeatable run", 60, repeat="allow", **lost)
    run_with_post("allowed repeat", 62, repeat="allow")
    add("rollback", "window", 70, name="rollback", end=82)
    run_with_post("rolled-back run", 70)
    run_with_post("run after the backup", 80)
    run_with_post("repeat after the restore", 84)
    add("recovery", "recovered", 90, value=89, result=[3, 6, 8])
    add("expiry", "keep-alive", 100, value=99, outcome="refused", code="session_not_found")
    add("scheduled backup", "expectation", 110, name="missing backup", value=True)
    add("bucket cut", "window", 120, name="bucket cut", end=131)
    run_with_post("unconfirmed run", 120, **lost)
    add("retry of the unconfirmed run", "run", 122, **interrupted)
    run_with_post("unstored run", 130, outcome="refused", code="not_durable")
    return history


# The expected category, the label of an operation, and the fields to change in it.
PLANTED_ERRORS: list[tuple[str, str, Json]] = [
    ("stale read", "get", {"result": (1, 10)}),
    ("unwritten value", "get", {"result": (3, 99)}),
    ("ambiguous version", "get", {"result": (2, 10)}),
    ("refused but stored", "put", {"outcome": "refused"}),
    ("wrong version replaced", "swap", {"if_version": 0}),
    ("false mismatch", "mismatch", {"if_version": 2}),
    ("unexpected error", "mismatch", {"code": "internal"}),
    ("stale read", "list", {"result": [[1]]}),
    ("stale write", "append", {"start": 100, "end": 101}),
    ("lost append", "command", {"result": [[2, 3]]}),
    ("copies differ", "command", {"result": [[1, 2, 3], [1, 3]]}),
    ("wrong reply", "command", {"result": [[1, 2]]}),
    ("appended twice", "list", {"result": [[1, 2, 3, 2]]}),
    ("refused but stored", "unanswered command", {"outcome": "refused"}),
    ("refused but stored", "command", {"replayed": True, "accepted": 0}),
    ("stale read", "download", {"result": "absent"}),
    ("damaged upload", "download", {"result": "another digest"}),
    ("refused but stored", "upload", {"outcome": "refused"}),
    ("repeated effect", "retried effect", {"value": 0, "idempotency_key": None}),
    ("repeated effect", "retried effect", {"idempotency_key": "another key"}),
    ("wrong program result", "program", {"result": program_report(signals=[1, 1])}),
    ("wrong response", "program", {"result": program_report(responses=["/p/0", "/p/1", "/p/2"])}),
    ("wrong response", "resolve", {"name": "another program"}),
    ("unapproved call", "approval", {"kind": "deny"}),
    ("unapproved call", "second approval", {"value": "a1"}),
    ("unapproved call", "payment", {"end": 0}),
    ("call without a lease", "second payment", {"node": "n2"}),
    ("wrong server", "payment", {"value": 101}),
    ("wrong call result", "order", {"result": "approval_denied"}),
    ("agent did not finish", "agent", {"result": AgentState("idle", [None], [0])}),
    ("lost or repeated tool call", "agent", {"result": AgentState("idle", [None, None, None], [0, 2])}),
    ("lost or repeated tool call", "agent", {"result": AgentState("idle", [None, None, None], [0, 1, 1, 2])}),
    ("lost or repeated tool call", "agent", {"result": AgentState("idle", [None, INTERRUPTED, None], [0, 1, 2])}),
    ("tool call failed", "agent", {"value": ["write", "edit", "edit"]}),
    ("command skipped by a drain", "drain", {"name": "g"}),
    ("wrong workspace lock", "locked write", {"code": "200"}),
    ("wrong workspace lock", "unlocked write", {"code": "agent_state"}),
    ("orphaned workspace", "orphans", {"result": ["agent-1"]}),
    ("missing files", "crash", {"result": snapshot(a=None)}),
    ("damaged file", "project", {"result": snapshot(a=edited("b", "first"))}),
    ("lost apply", "conflict", {"outcome": "ok"}),
    ("refused but applied", "apply", {"outcome": "refused"}),
    ("lost undo", "undo", {"outcome": "ok"}),
    ("partial apply", "project", {"result": snapshot(a=edited("a"))}),
    ("lost save", "project", {"result": snapshot(b=edited("b", "first"))}),
    ("leftover files", "project", {"result": replace(snapshot(), leftovers=[".mcp-v8-apply-1"])}),
    ("lost row", "rows", {"result": [[0, 0]]}),
    ("repeated row", "rows", {"result": [[0, 0], [1, 0], [1, 0]]}),
    ("repeated row", "asked rows", {"result": [[0, 0], [0, 0], [0, 0]]}),
    ("repeated row", "again", {"value": "failed"}),
    ("repeated row", "again", {"outcome": "refused"}),
    ("repeated row", "resumed task", {"value": [IN_DOUBT]}),
    ("repeated row", "interrupted rows", {"result": [[0, 0], [0, 0]]}),
    ("silent retry", "retrying run", {"value": ["the connection was lost"]}),
    ("foreign reply", "insertions", {"result": [["other", 0, 0]]}),
    ("failed insertion", "interrupted run", {"value": ["timeout"]}),
    ("repeated POST", "replay", {"kind": "post"}),
    ("repeated POST", "allowed repeat", {"repeat": None}),
    ("repeated POST", "repeatable run", {"value": 99}),
    ("repeated POST", "rollback", {"start": 81}),
    ("repeated POST", "rollback", {"end": 88}),
    ("failed request", "refusal", {"outcome": "unknown", "code": "no_answer"}),
    ("failed request", "refusal", {"code": "node_stopped"}),
    ("failed request", "replay", {"outcome": "refused", "code": "run_interrupted"}),
    ("failed request", "stateless run", {"outcome": "refused", "code": "run_interrupted"}),
    ("failed request", "node crash", {"start": 55}),
    ("failed request", "crashed run", {"outcome": "ok"}),
    ("failed request", "interrupted retry", {"repeat": "allow"}),
    ("failed request", "bucket cut", {"start": 125}),
    ("failed request", "bucket cut", {"end": 125}),
    ("failed request", "unconfirmed run", {"code": "no_answer"}),
    ("repeated POST", "retry of the unconfirmed run", {"kind": "post"}),
    ("wrong reply", "replay", {"result": 4}),
    ("wrong reply", "POST of run", {"value": 99}),
    ("lost session", "recovery", {"result": "heap_damaged"}),
    ("lost run", "recovery", {"result": [6, 8]}),
    ("lost run", "recovery", {"result": [3, 6]}),
    ("lost run", "rollback", {"start": 75}),
    ("committed twice", "recovery", {"result": [3, 6, 6, 8]}),
    ("refused but stored", "recovery", {"result": [3, 6, 8, 99]}),
    ("early expiry", "expiry", {"value": 105}),
    ("missing backup", "scheduled backup", {"value": False}),
]


def self_test() -> bool:
    valid = valid_history()
    failures = [f"false alarm: {anomaly}" for anomaly in find_anomalies(list(valid.values()))]
    for expected, label, changes in PLANTED_ERRORS:
        history = {**valid, label: replace(valid[label], **changes)}
        if expected not in map(category, find_anomalies(list(history.values()))):
            failures.append(f"not found: {expected}, after changing {changes} in {label!r}")
    print(*failures, f"{len(PLANTED_ERRORS)} planted errors, {len(failures)} failures", sep="\n")
    return not failures
