"""Measures how long a fault interrupted writes."""

import itertools
import math
from dataclasses import dataclass

from .history import History, by_name, of_kind


@dataclass
class FaultWindow:
    kind: str
    role: str
    victims: list[str]
    majority: list[str]
    start: float
    healed: float
    elections: int
    session_claims: int

    @property
    def leaves_majority(self) -> bool:
        return self.kind != "flap" and "+" not in self.kind


def write_streams(history: History) -> dict[str, list[History]]:
    """The groups of writes that must each make progress: all tags together, and each session."""
    tags = of_kind(history, "tag-put")
    return {"tags": [tags] if tags else [], "sessions": list(by_name(history, "append").values())}


def committed(writes: History, nodes: list[str]) -> History:
    decided = (write for write in writes if write.outcome == "ok" or write.code == "version_mismatch")
    return [write for write in decided if write.node in nodes and not write.replayed]


def longest_gap_secs(writes: History, nodes: list[str], window: FaultWindow) -> float:
    times = sorted(write.end for write in committed(writes, nodes) if window.start < write.end < window.healed)
    return max(later - earlier for earlier, later in itertools.pairwise([window.start, *times, window.healed]))


def recovery_secs(history: History, window: FaultWindow) -> float:
    """The time from healing until every node has committed a new write of every stream."""
    first_writes = [
        min((write.end for write in committed(stream, [node]) if write.start > window.healed), default=math.inf)
        for stream in itertools.chain(*write_streams(history).values())
        for node in {*window.victims, *window.majority}
    ]
    return max(first_writes, default=window.healed) - window.healed


def gaps_secs(history: History, window: FaultWindow) -> dict[str, float]:
    """The longest times without a write on the majority's side: through any of its nodes, and through the worst one."""
    gaps = {}
    for label, streams in write_streams(history).items():
        if streams:
            gaps[label] = max(longest_gap_secs(stream, window.majority, window) for stream in streams)
            gaps[f"{label}-node"] = max(longest_gap_secs(stream, [node], window) for stream in streams for node in window.majority)
    # For a program, the gap lasts from its creation to its first call.
    first_calls = {effect.name: effect.end for effect in reversed(of_kind(history, "effect"))}
    if tasks := [task for task in committed(of_kind(history, "task"), window.majority) if window.start < task.end < window.healed]:
        gaps["programs"] = max(0, *(min(first_calls.get(task.name, math.inf), window.healed) - task.end for task in tasks))
    return gaps
