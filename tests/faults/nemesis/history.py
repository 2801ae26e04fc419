"""The record of what clients and external services observed. It is the only input of the checkers."""

import math
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from .timing import now

# `refused` means that the service promised that nothing was done.
Outcome = Literal["ok", "refused", "unknown"]
Json = dict[str, Any]


@dataclass(eq=False)
class Operation:
    """A request or an observation. Each workload documents `value` and `result` for its kinds."""

    kind: str
    name: str
    value: Any = None
    result: Any = None
    node: str = ""
    if_version: int | None = None
    idempotency_key: str | None = None
    # The value of the header Idempotency-Repeat.
    repeat: str | None = None
    start: float = field(default_factory=now)
    end: float = math.inf
    outcome: Outcome = "unknown"
    code: str = "no_answer"
    replayed: bool = False
    # When the service accepted the run that produced the reply. For a replayed reply, that precedes `start`.
    accepted: float = math.inf

    def __str__(self) -> str:
        return f"[{self.kind} {self.name}={self.value} on {self.node} {self.start:.3f}-{self.end:.3f} s {self.code}]"


History = list[Operation]


def observation(kind: str, name: str, value: object = None, result: object = None, node: str = "") -> Operation:
    return Operation(kind, name, value, result, node, end=now(), outcome="ok", code="observed")


def of_kind(history: History, *kinds: str) -> History:
    return [operation for operation in history if operation.kind in kinds]


def by_name(history: History, *kinds: str) -> dict[str, History]:
    groups = defaultdict(list)
    for operation in of_kind(history, *kinds):
        groups[operation.name].append(operation)
    return groups


def combined_outcome(attempts: History) -> Outcome:
    """The outcome of a request that may have been sent several times, or never."""
    outcomes = {attempt.outcome for attempt in attempts}
    if "ok" in outcomes:
        return "ok"
    return "unknown" if "unknown" in outcomes else "refused"


class Access(NamedTuple):
    """An operation's position in the order of writes. A lower bound constrains only later operations."""

    operation: Operation
    end: float
    position: float
    mode: Literal["read", "write", "lower bound"]


def check_real_time_order(accesses: list[Access]) -> Iterator[str]:
    """A read includes every access that ended before it started, and a write follows every such access."""
    pending = sorted(accesses, key=lambda access: access.end, reverse=True)
    latest: Access | None = None
    for operation, _, position, mode in sorted(accesses, key=lambda access: access.operation.start):
        while pending and pending[-1].end < operation.start:
            ended = pending.pop()
            if latest is None or ended.position > latest.position:
                latest = ended
        if latest and ((mode == "read" and position < latest.position) or (mode == "write" and position <= latest.position)):
            yield f"stale {mode}: {operation} is at {position}, after {latest.operation} at {latest.position}"
