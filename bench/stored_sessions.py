"""Compares a node that stores 100,000 sessions with one that stores a million. Each has a memory limit of 2 GiB.

It needs root and cgroup v1. Run it at the top of the repository: python3 -m bench.stored_sessions PROGRAM
With --large-rows, it instead measures the memory of a snapshot of large rows. bench/README.md describes the method.
"""

import argparse
import contextlib
import hashlib
import json
import random
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.harness import snapshot_rows
from tests.harness.memory_limit import MemoryLimit
from tests.harness.snapshot_rows import Rows, bytes_of, encode, number_of, replaced, without
from tests.harness.testbed import Node

LIMIT_MB = 2048
ROUNDS = 15
TIMEOUT_SECS = 3600
SESSIONS_PER_USER = 20
RUNS_PER_COPY = 4
DAY_MS = 86_400_000
TAGS, ENGINES, BLOBS, SESSIONS, SESSION_NAMES, COMMITS, TASKS, ENDED_TASKS, NEWEST_TASKS = (
    bytes([number]) for number in (5, 6, 7, 8, 9, 10, 13, 21, 22)
)
WRITE_FILE = "var notes = [{0}]; require('node:fs').writeFileSync('notes.txt', 'note {0} '.repeat(200))"
READ_FILE = "notes.push(0); require('node:fs').readFileSync('notes.txt').length"


def request(node: Node, path: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(node.url + path, data, {"Content-Type": "application/json"})) as reply:
        return json.load(reply)


def admin(node: Node, *arguments: str | Path) -> str:
    """Uses the default timeout, so a long command passes only if it shows progress."""
    done = subprocess.run([node.program, "admin", "--directory-path", node.data, *arguments], capture_output=True, text=True)
    assert done.returncode == 0, done
    sys.stderr.write("".join(done.stderr.splitlines(keepends=True)[-1:]))
    return done.stdout


def cpu_secs(node: Node) -> float:
    # This is the clock that clock_getcpuclockid returns.
    return time.clock_gettime(~node.process.pid << 3 | 2)


def memory_mb(node: Node) -> float:
    """The anonymous memory of the node's own process."""
    found = re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())
    return int(found[1]) / 1024 if found else 0


def new_node(program: Path, directory: Path) -> Node:
    node = Node(program, "--node-id=n1", "--config=config.toml", directory=directory)
    (directory / "config.toml").write_text("[history]\npack-after-secs = 2\n")
    node.timeout_secs = TIMEOUT_SECS
    return node


def create_seed(program: Path, directory: Path, sessions: int) -> None:
    """Leaves a stopped node whose snapshot has sessions with runs and files, and a finished task."""
    with new_node(program, directory) as node:

        def run_session(number: int) -> None:
            for code in WRITE_FILE.format(number), READ_FILE:
                assert request(node, "/api/exec", {"session": f"real-{number}", "code": code})["status"] == "completed"

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(run_session, range(sessions)))
        task = request(node, "/api/tasks", {"code": "1 + 2"})["task_id"]
        node.wait_until("the task", lambda: request(node, f"/api/tasks/{task}")["status"] == "succeeded")
        admin(node, "drain", "n1")
        admin(node, "undrain", "n1")

        def is_packed() -> bool:
            admin(node, "snapshot")
            rows = snapshot_rows.read(node.data)[1]
            return all(bytes_of(row, 41) for key, row in rows.items() if key[:1] == COMMITS)

        node.wait_until("the runs to be packed", is_packed, interval_secs=3)
        admin(node, "purge")
        node.stop()


class Population:
    """Adds rows that are modelled on those of the seed."""

    def __init__(self, data: Path, rows: Rows) -> None:
        self.data = data
        self.rows = rows
        self.random = random.Random(1)
        self.now_ms = int(time.time() * 1000)
        session = rows[SESSIONS + rows[SESSION_NAMES + b"real-0"]]
        self.origin = bytes_of(session, 3)
        self.engine = bytes_of(session, 4)
        self.old_engine = self.random.randbytes(32)
        rows[ENGINES + self.old_engine] = replaced(rows[ENGINES + self.engine], {1: self.old_engine})
        commit = rows[COMMITS + self.origin]
        self.session = without(session, 1, 2, 3, 4, 8, 9) + encode([(16, 365 * 86_400)])
        self.commit = without(commit, 2, 9, 11, 13, 14, 18, 41)
        self.blob = without(rows[BLOBS + bytes_of(commit, 41)], 1, 2, 7)
        self.task = without(next(row for key, row in rows.items() if key[:1] == TASKS), 1, 13, 14)

    def add_session(self, number: int, users: int) -> None:
        """A twentieth have runs and a task. Half of the others are forks, and half are in an older engine."""
        session_id = self.random.randbytes(16)
        name = f"chat-{self.random.getrandbits(64):016x}".encode()
        time_ms = self.now_ms - DAY_MS - self.random.randrange(30 * DAY_MS)
        label = encode([(1, b"user"), (2, b"u%d" % self.random.randrange(users))])
        heap, engine = b"", self.old_engine
        if number % 20 == 0:
            heap, engine = self.add_runs(session_id, time_ms), self.engine
            self.add_task(name, label)
        elif number % 2:
            heap, engine = self.origin, self.engine
        fields: snapshot_rows.Fields = [(1, session_id), (2, name), (3, heap), (4, engine), (9, time_ms), (15, label)]
        self.rows[SESSIONS + session_id] = encode(fields) + self.session
        self.rows[SESSION_NAMES + name] = session_id

    def add_runs(self, session_id: bytes, time_ms: int) -> bytes:
        contents = self.random.randbytes(2000)
        blob = hashlib.sha256(contents).digest()
        path = self.data / "blobs" / blob.hex()[:2] / blob.hex()
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(contents)
        self.rows[BLOBS + blob] = encode([(1, blob), (2, len(contents)), (7, RUNS_PER_COPY)]) + self.blob
        heap = b""
        for run in range(1, RUNS_PER_COPY + 1):
            parent, heap = heap, self.random.randbytes(32)
            fields: snapshot_rows.Fields = [(2, parent), (9, time_ms + run), (11, session_id), (13, run), (14, 1), (41, blob)]
            self.rows[COMMITS + heap] = encode(fields) + self.commit
        return heap

    def add_task(self, session: bytes, label: bytes) -> None:
        task_id = self.random.randbytes(16).hex().encode()
        time_ms = self.now_ms - self.random.randrange(DAY_MS // 24)
        self.rows[TASKS + task_id] = encode([(1, task_id), (3, session), (13, time_ms), (14, time_ms), (17, label)]) + self.task
        self.rows[ENDED_TASKS + time_ms.to_bytes(8) + task_id] = b""
        self.rows[NEWEST_TASKS + (2**64 - 1 - time_ms).to_bytes(8) + task_id] = b""


def populate(data: Path, size: int) -> str:
    """Returns the name of a session that has a task."""
    start, rows = snapshot_rows.read(data)
    population = Population(data, rows)
    count = size - sum(key[:1] == SESSIONS for key in rows)
    for number in range(count):
        population.add_session(number, size // SESSIONS_PER_USER)
    origin = COMMITS + population.origin
    rows[origin] = replaced(rows[origin], {14: number_of(rows[origin], 14) + count // 2})
    snapshot_rows.replace_state(data, start, rows)
    return bytes_of(next(row for key, row in reversed(rows.items()) if key[:1] == TASKS), 3).decode()


@dataclass
class Subject:
    """A node, and its measurements by row of the report."""

    node: Node
    session_with_task: str = ""
    peaks_mb: dict[str, float] = field(default_factory=dict)
    cpu_ms: dict[str, float] = field(default_factory=dict)

    @contextlib.contextmanager
    def phase(self, name: str) -> Iterator[None]:
        ended = threading.Event()
        started_secs = cpu_secs(self.node)

        def sample() -> float:
            peak = memory_mb(self.node)
            while not ended.wait(0.05):
                peak = max(peak, memory_mb(self.node))
            return peak

        with ThreadPoolExecutor(1) as pool:
            peak = pool.submit(sample)
            try:
                yield
            finally:
                ended.set()
        self.peaks_mb[name] = peak.result()
        self.cpu_ms[name] = 1000 * (cpu_secs(self.node) - started_secs)
        print(f"{self.node.directory.name}: {name}: {self.peaks_mb[name]:.0f} MiB, {self.cpu_ms[name]:.0f} ms", file=sys.stderr)

    def start(self) -> None:
        node = self.node
        with self.phase("Installing the snapshot"):
            node.wait_ready()
        with self.phase("Building the indexes, and compacting"):
            # A single status could fall between the build and the compaction.
            busy = re.compile("building the indexes|compacting")
            node.wait_until("the indexes", lambda: not any(busy.search(admin(node, "status")) for _ in range(3)), interval_secs=5)
        node.stop()
        node.start()
        with self.phase("The first 20 s after a restart"):
            node.wait_ready()
            time.sleep(20)

    def queries(self) -> dict[str, Callable[[int], object]]:
        node = self.node

        def listed(path: str, kind: str) -> None:
            assert request(node, path)[kind], path

        def status(_: int) -> None:
            assert re.search(r"sessions: [1-9]\d{3}", admin(node, "status"))

        return {
            "`admin status`, with an older engine": status,
            "`admin drain` and `undrain`": lambda _: [admin(node, command, "n1") for command in ("drain", "undrain")],
            "The 100 most recent sessions": lambda _: listed("/api/sessions?order=recent", "sessions"),
            "Sessions by label": lambda number: listed(f"/api/sessions?labels=user=u{number}", "sessions"),
            "The same, most recent first": lambda number: listed(f"/api/sessions?labels=user=u{number + 99}&order=recent", "sessions"),
            "A session's tasks": lambda _: listed(f"/api/tasks?session={self.session_with_task}", "tasks"),
            "Tasks by label": lambda number: request(node, f"/api/tasks?labels=user=u{number}"),
            "Failed tasks": lambda _: request(node, "/api/tasks?status=failed"),
        }

    def maintain(self) -> None:
        node = self.node
        with self.phase("Listing 20,000 sessions by last use"):
            cursor = ""
            for _ in range(20):
                page = request(node, f"/api/sessions?order=recent&limit=1000{cursor}")
                cursor = f"&cursor={page['next_cursor']}" if page.get("next_cursor") else ""
        with self.phase("A search for a rare word"):
            assert request(node, f"/api/sessions?search={self.session_with_task[5:]}")["sessions"]
        with self.phase("A snapshot"):
            admin(node, "snapshot")
        with self.phase("A backup"):
            admin(node, "backup", "save", node.directory / "backup")
        (node.directory / "backup").unlink()
        with self.phase("An erasure"):
            admin(node, "erase", "session", "real-1", "--yes")
        assert request(node, "/api/exec", {"session": "real-2", "code": READ_FILE})["result"] == 1400


def print_table(title: str, columns: list[dict[str, float]], sizes: list[int]) -> None:
    print(f"\n| {title} | {sizes[0]:,} | {sizes[1]:,} | Ratio |\n|---|---:|---:|---:|")
    for name, small in columns[0].items():
        print(f"| {name} | {small:,.1f} | {columns[1][name]:,.1f} | {columns[1][name] / small:.2f} |", flush=True)


def compare_queries(subjects: list[Subject], sizes: list[int]) -> None:
    elapsed_ms: list[dict[str, float]] = [{} for _ in subjects]
    with contextlib.ExitStack() as phases:
        for subject in subjects:
            phases.enter_context(subject.phase("All queries"))
        for name in subjects[0].queries():
            samples: list[list[float]] = [[] for _ in subjects]
            for number in range(ROUNDS):
                for subject, times in zip(subjects, samples, strict=True):
                    started = time.perf_counter()
                    subject.queries()[name](number)
                    times.append(1000 * (time.perf_counter() - started))
            for column, times in zip(elapsed_ms, samples, strict=True):
                column[name] = statistics.median(times)
    print_table("Median elapsed time, ms", elapsed_ms, sizes)


def compare_sizes(program: Path, root: Path, sizes: list[int]) -> None:
    with contextlib.ExitStack() as stack:
        subjects = []
        limits = []
        for size in sizes:
            node = new_node(program, shutil.copytree(root / "seed", root / str(size), ignore=shutil.ignore_patterns("*.sock")))
            subjects.append(Subject(node, populate(node.data, size)))
            limits.append(stack.enter_context(MemoryLimit(LIMIT_MB)))
            limits[-1].confine(node)
            stack.push(node)
            node.start()
            subjects[-1].start()
        compare_queries(subjects, sizes)
        state_bytes = [sum(path.stat().st_size for path in subject.node.data.glob("state/*/db")) for subject in subjects]
        print_table("Disk, MiB", [{"The state": size / 2**20} for size in state_bytes], sizes)
        for subject in subjects:
            subject.maintain()
        assert not any(limit.kernel_kills() for limit in limits)
        print_table("Peak memory, MiB", [subject.peaks_mb for subject in subjects], sizes)
        print_table("CPU time, ms", [subject.cpu_ms for subject in subjects], sizes)


def measure_large_rows(program: Path, root: Path) -> None:
    """Tags of 8 KiB stand for the commits that are not packed yet."""
    node = new_node(program, root / "seed")
    start, rows = snapshot_rows.read(node.data)
    for number in range(50_000):
        name = b"tag-%d" % number
        rows[TAGS + name] = encode([(1, name), (2, b'"' + b"x" * 8192 + b'"'), (3, 1)])
    snapshot_rows.replace_state(node.data, start, rows)
    subject = Subject(node)
    with node:
        node.restart()
        with subject.phase("A snapshot of 400 MB of large rows"):
            admin(node, "snapshot")
    print(f"Peak memory: {max(subject.peaks_mb.values()):.0f} MiB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--sizes", type=int, nargs=2, default=[100_000, 1_000_000], metavar="SESSIONS")
    parser.add_argument("--real", type=int, default=200, help="the number of sessions whose code is executed")
    parser.add_argument("--large-rows", action="store_true")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        root = Path(directory)
        create_seed(arguments.program, root / "seed", 1 if arguments.large_rows else arguments.real)
        if arguments.large_rows:
            measure_large_rows(arguments.program, root)
        else:
            compare_sizes(arguments.program, root, arguments.sizes)


if __name__ == "__main__":
    main()
