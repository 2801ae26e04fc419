"""A real memory limit for a node: a child of this process's own cgroup, in cgroup v1. It needs root."""

import contextlib
import os
import re
import signal
import uuid
from pathlib import Path
from typing import Self

from .testbed import Process, wait_until


class MemoryLimit:
    """Leaving the block kills the cgroup's processes and removes it."""

    def __init__(self, limit_mb: int) -> None:
        own = re.search(r"^\d+:memory:/(.*)$", Path("/proc/self/cgroup").read_text(), re.M)
        assert own, "this machine has no memory controller of cgroup v1"
        self.directory = Path("/sys/fs/cgroup/memory", own[1], f"mcp-v8-test-{uuid.uuid4().hex[:12]}")
        self.limit_mb = limit_mb

    def __enter__(self) -> Self:
        self.directory.mkdir()
        (self.directory / "memory.limit_in_bytes").write_text(str(self.limit_mb << 20))
        (self.directory / "memory.swappiness").write_text("0")
        return self

    def __exit__(self, *_details: object) -> None:
        def is_removed() -> bool:
            for pid in (self.directory / "cgroup.procs").read_text().split():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
            with contextlib.suppress(OSError):
                self.directory.rmdir()
            return not self.directory.exists()

        wait_until("the cgroup to be removed", is_removed)

    def confine(self, process: Process) -> None:
        """Applies to the process's next start."""
        process.launcher = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', self.directory / "cgroup.procs"]

    def kernel_kills(self) -> int:
        counters = dict(line.split() for line in (self.directory / "memory.oom_control").read_text().splitlines())
        return int(counters["oom_kill"])
