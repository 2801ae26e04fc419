"""Measures the resources of a running node. Processes and files may disappear during a measurement."""

import contextlib
import os
from pathlib import Path

MIB = 1 << 20
BLOCK_BYTES = 512
IGNORE_VANISHED = contextlib.suppress(FileNotFoundError, ProcessLookupError)


def processes(node: int) -> list[int]:
    """Returns the node and its workers, which are all its direct children."""
    pids = [node]
    for thread in Path(f"/proc/{node}/task").iterdir():
        with IGNORE_VANISHED:
            pids += map(int, (thread / "children").read_text().split())
    return pids


def descriptors(node: int) -> list[Path]:
    return list(Path(f"/proc/{node}/fd").iterdir())


def pss_mib(node: int, field: str = "Pss") -> float:
    total_kib = 0
    for pid in processes(node):
        with IGNORE_VANISHED:
            lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
            total_kib += sum(int(line.split()[1]) for line in lines if line.startswith(f"{field}:"))
    return total_kib / 1024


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
