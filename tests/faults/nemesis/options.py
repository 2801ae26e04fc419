"""The settings of one run. `run --help` describes them."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Options:
    program: Path
    seed: int
    seconds: float
    nodes: int
    compute: int
    faults: list[str]
    workloads: list[str]
    scenarios: list[str]
    scenarios_max: int | None
    victim: str | None
    hold: float | None
    round_trip_ms: int | None
    gap_max: float
    time_scale: float
    rate_scale: float
    local_reads: bool
    safe_rows: bool
    keep: Path | None
    operator: bool
    production: bool
    operations: list[str]
    once: bool
    upgrade_from: Path | None
    mixed_with: Path | None

    @property
    def timeout_secs(self) -> float:
        """How long a cluster without faults may take for one step."""
        return 30 * self.time_scale
