"""Measures the resources of a running node. Processes and files may disappear during a measurement."""

import contextlib
import ctypes
import os
import re
import time
from dataclasses import dataclass
from pathlib import Path

MIB = 1 << 20
BLOCK_BYTES = 512
IGNORE_VANISHED = contextlib.suppress(FileNotFoundError, ProcessLookupError)
LIBC = ctypes.CDLL(None)


@dataclass
class CpuTime:
    node_ms: float
    workers_ms: float

    @property
    def total_ms(self) -> float:
        return self.node_ms + self.workers_ms

    def __sub__(self, earlier: "CpuTime") -> "CpuTime":
        return CpuTime(self.node_ms - earlier.node_ms, self.workers_ms - earlier.workers_ms)

    def __truediv__(self, runs: int) -> "CpuTime":
        return CpuTime(self.node_ms / runs, self.workers_ms / runs)


def processes(node: int) -> list[int]:
    """Returns the node and its workers, which are all its direct children."""
    pids = [node]
    for thread in Path(f"/proc/{node}/task").iterdir():
        with IGNORE_VANISHED:
            pids += map(int, (thread / "children").read_text().split())
    return pids


def descendants(pid: int) -> list[int]:
    """Also returns the processes in the sandboxes of commands, but not the process itself."""
    with IGNORE_VANISHED:
        return [found for child in processes(pid)[1:] for found in (child, *descendants(child))]
    return []


def status(pid: int, field: str) -> int:
    """Returns a number from /proc/PID/status. Sizes are in KiB."""
    [value] = re.findall(rf"^{field}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE)
    return int(value)


def process_cpu_ms(pid: int) -> float:
    clock = ctypes.c_int()
    with contextlib.suppress(OSError):
        if LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)) == 0:
            return time.clock_gettime(clock.value) * 1000
    return 0


def is_tool_server(pid: int) -> bool:
    with IGNORE_VANISHED:
        return Path(f"/proc/{pid}/comm").read_text().startswith("python")
    return False


def cpu_time(node: int) -> CpuTime:
    """Returns the CPU time so far. The total of the workers that have ended has a resolution of one clock tick."""
    live_ms = sum(process_cpu_ms(pid) for pid in processes(node)[1:] if not is_tool_server(pid))
    user_ticks, system_ticks = Path(f"/proc/{node}/stat").read_text().rpartition(")")[2].split()[13:15]
    ended_ms = (int(user_ticks) + int(system_ticks)) * 1000 / os.sysconf("SC_CLK_TCK")
    return CpuTime(process_cpu_ms(node), live_ms + ended_ms)


def descriptors(node: int) -> list[Path]:
    return list(Path(f"/proc/{node}/fd").iterdir())


def pss_mib(node: int, field: str = "Pss") -> float:
    total_kib = 0
    for pid in processes(node):
        with IGNORE_VANISHED:
            lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
            total_kib += sum(int(line.split()[1]) for line in lines if line.startswith(f"{field}:"))
    return total_kib / 1024


def process_memory_mib(pid: int) -> float:
    """Returns the PSS of a process, plus its page tables."""
    with IGNORE_VANISHED:
        text = Path(f"/proc/{pid}/smaps_rollup").read_text() + Path(f"/proc/{pid}/status").read_text()
        return sum(map(int, re.findall(r"^(?:Pss|VmPTE):\s+(\d+)", text, re.MULTILINE))) / 1024
    return 0


def total_memory_mib(node: int) -> float:
    return sum(map(process_memory_mib, processes(node)))


def open_files_mib(node: int, prefix: str) -> float:
    """Returns the space of the node's unnamed or deleted open files whose path starts with `prefix`."""
    blocks = {}
    for descriptor in descriptors(node):
        with IGNORE_VANISHED:
            if str(descriptor.readlink()).startswith(prefix) and (status := descriptor.stat()).st_nlink == 0:
                blocks[status.st_ino] = status.st_blocks
    return sum(blocks.values()) * BLOCK_BYTES / MIB


def unreclaimable_mib(node: int) -> float:
    """Returns anonymous memory plus the open in-memory files, which PSS counts only where they are mapped."""
    return pss_mib(node, "Pss_Anon") + open_files_mib(node, "/memfd:")


def disk_mib(directory: Path) -> float:
    blocks = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with IGNORE_VANISHED:
                blocks += Path(parent, name).lstat().st_blocks
    return blocks * BLOCK_BYTES / MIB
