"""The CPU time of a node, for benchmarks."""

import contextlib
import os
from pathlib import Path


def cpu_ms(pid: int) -> float:
    """The CPU time of a process and its descendants, including those that have exited."""
    process = Path(f"/proc/{pid}")
    total = 0.0
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        total += sum(map(int, (process / "stat").read_text().rpartition(")")[2].split()[11:15])) * 1000 / os.sysconf("SC_CLK_TCK")
    for children in process.glob("task/*/children"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            total += sum(cpu_ms(int(child)) for child in children.read_text().split())
    return total
