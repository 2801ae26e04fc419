"""The verdict of a run. It separates anomalies, which no slowness excuses, from timeouts."""

import json
import time
import traceback
from collections import Counter
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path

from .availability import FaultWindow, gaps_secs, recovery_secs
from .history import History
from .maintenance import checks
from .timing import LivenessError, now
from .workloads import agents, approvals, files, lists, programs, projects, rows, tags

CHECKERS = (tags.check, lists.check, files.check, programs.check, approvals.check, agents.check, projects.check, rows.check, checks.check)
UNEXPECTED_CODES = ("internal", "heap_damaged", "script_error", "command_failed", "worker_crashed", "idempotency_conflict")
EXAMPLES_MAX = 4


def find_anomalies(history: History) -> Iterator[str]:
    """Each message starts with the anomaly's category and a colon."""
    for check in CHECKERS:
        yield from check(history)
    yield from (f"unexpected error: {operation}" for operation in history if operation.code in UNEXPECTED_CODES)


def category(message: str) -> str:
    return message.partition(":")[0]


@dataclass
class Report:
    anomalies: list[str] = field(default_factory=list)
    timeouts: list[str] = field(default_factory=list)
    # Exceptions in the harness, which include replies that a client cannot continue from.
    errors: list[str] = field(default_factory=list)
    faults: int = 0
    scenarios: int = 0

    def add_exception(self, error: BaseException | None) -> None:
        if isinstance(error, LivenessError):
            self.timeouts.append(str(error))
        else:
            traceback.print_exception(error)
            self.errors.append(repr(error))

    def add_fault(self, history: History, window: FaultWindow, gap_secs_max: float) -> None:
        self.faults += 1
        gaps = gaps_secs(history, window)
        durations = {"held": window.healed - window.start, **gaps, "recovery": recovery_secs(history, window)}
        print(
            f"{window.start:5.1f} s {window.kind:16} {window.role:8} {'+'.join(window.victims):5}",
            *(f"{name}={seconds:.1f}" for name, seconds in durations.items()),
            f"elections={window.elections} claims={window.session_claims}",
        )
        gap_secs = max(gaps.get("tags", 0), gaps.get("sessions", 0))
        if window.leaves_majority and gap_secs > gap_secs_max:
            self.timeouts.append(f"stall: the majority wrote nothing for {gap_secs:.1f} s under {window.kind} at {window.start:.1f} s")

    def show(self, seed: int, history: History) -> None:
        print("ok:", dict(Counter(operation.kind for operation in history if operation.outcome == "ok")))
        print("not ok:", dict(Counter(f"{operation.kind}:{operation.code}" for operation in history if operation.outcome != "ok")))
        for label, messages in ("ANOMALY", self.anomalies), ("TIMEOUT", self.timeouts), ("ERROR", self.errors):
            shown: Counter[str] = Counter()
            for message in dict.fromkeys(messages):
                shown[category(message)] += 1
                if shown[category(message)] <= EXAMPLES_MAX:
                    print(label, message[:1000])
        print(
            f"seed {seed}: {self.faults} faults, {self.scenarios} scenarios, {len(history)} operations in {now():.0f} s;",
            f"{len(self.anomalies)} anomalies, {len(self.timeouts)} timeouts, {len(self.errors)} errors",
            flush=True,
        )

    @property
    def exit_code(self) -> int:
        if self.anomalies:
            return 1
        if self.errors:
            return 2
        return 3 if self.timeouts else 0


def save_history(directory: Path, history: History, windows: list[FaultWindow]) -> None:
    header = {"started": time.time() - now(), "faults": [asdict(window) for window in windows]}
    with (directory / "history.jsonl").open("w") as file:
        file.writelines(json.dumps(record) + "\n" for record in [header, *map(asdict, history)])
