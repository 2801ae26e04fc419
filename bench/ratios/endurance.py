#!/usr/bin/env python3
"""Sends mixed load to a new node at a fixed rate, checks every result, and fails if the node's resources keep growing.

The node retains finished work only briefly, so that it reaches a steady state in the first quarter of the test. The verdict
compares the last quarter with the second. A test of a few minutes may fail because caches are still filling.
"""

import argparse
import contextlib
import random
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import footprint
from harness import ERRORS_ONLY, TARGET, Client, Json, Samples
from small_runs import store_engine

from tests.harness.testbed import Node

RETENTION_FLAGS = (
    "--heap-ttl-secs=20",
    "--task-ttl-secs=20",
    "--execution-ttl-secs=20",
    "--blob-check-secs=20",
    "--snapshot-log-bytes=8388608",
)
SAMPLES = 240
SCENARIOS_AT_ONCE_MAX = 64
REQUEST_TIMEOUT_SECS = 60
GROWTH_FRACTION_MAX = 0.1
ROWS = "var rows = Array.from({ length: input }, (_, id) => ({ id, name: `row ${id}` }));"


def expect(actual: Json, expected: Json) -> None:
    if actual != expected:
        raise AssertionError(f"expected {expected!r:.200}, got {actual!r:.200}")


def send(client: Client, method: str, path: str, body: bytes | None = None) -> bytes:
    client.request(method, path, body)
    response = client.getresponse()
    content = response.read()
    if response.status >= 300:
        raise OSError(f"{method} {path} returned {response.status}: {content!r}")
    return content


def task_result(client: Client, task_id: str) -> Json:
    finished = client.call(f"/api/tasks/{task_id}?wait=50")
    expect(finished["status"], "succeeded")
    return finished["report"]["result"]


def stateless(client: Client, _name: str, size: int) -> None:
    expect(client.run(f"{ROWS} console.log(rows[0]); JSON.parse(JSON.stringify(rows)).length", input=size)["result"], size)


def session(client: Client, name: str, size: int) -> None:
    client.run(ROWS, input=size, session=name)
    for added in range(1, 6):
        expect(client.run("rows.push({})", session=name)["result"], size + added)
    send(client, "DELETE", f"/api/sessions/{name}")


def branches(client: Client, name: str, size: int) -> None:
    heap = client.run(ROWS, input=size, session=name)["heap"]
    for _ in range(5):
        expect(client.run("rows.push({})", heap=heap)["result"], size + 1)
    send(client, "DELETE", f"/api/sessions/{name}")


def files(client: Client, name: str, size: int) -> None:
    content = random.Random(name).randbytes(size * 50)
    client.run("import fs from 'node:fs'", session=name)
    send(client, "PUT", f"/api/sessions/{name}/files/in.bin", content)
    client.run("fs.writeFileSync('out.bin', fs.readFileSync('in.bin').reverse())", session=name)
    expect(send(client, "GET", f"/api/sessions/{name}/files/out.bin"), content[::-1])
    send(client, "DELETE", f"/api/sessions/{name}")


def task(client: Client, _name: str, size: int) -> None:
    expect(task_result(client, client.call("/api/tasks", {"code": f"{ROWS} rows.length", "input": size})["task_id"]), size)


def program(client: Client, _name: str, size: int) -> None:
    task_id = client.call("/api/tasks", {"code": f"{ROWS} await sleep(1500); rows.length + await signal('add')", "input": size})["task_id"]
    client.call(f"/api/tasks/{task_id}/signals/add", 7)
    expect(task_result(client, task_id), size + 7)


Scenario = Callable[[Client, str, int], None]
WEIGHTS: dict[Scenario, int] = {stateless: 10, session: 3, branches: 1, files: 2, task: 3, program: 1}


@dataclass
class Trend:
    name: str
    measure: Callable[[], float]
    # The growth that is tolerated however small the value is: noise, or the unit in which the resource is allocated.
    tolerance: float
    # A file that is truncated or compacted in cycles is judged by its peaks.
    summarize: Callable[[Samples], float] = statistics.median
    samples: Samples = field(default_factory=list)

    def quarter(self, number: int) -> float:
        count = len(self.samples)
        return self.summarize(self.samples[(number - 1) * count // 4 : number * count // 4])

    def limit(self) -> float:
        return self.quarter(2) + max(self.tolerance, self.quarter(2) * GROWTH_FRACTION_MAX)

    def is_flat(self) -> bool:
        return self.quarter(4) <= self.limit()


def print_trends(trends: list[Trend]) -> None:
    print("| Resource | Quarter 1 | 2 | 3 | 4 | Limit | Verdict |\n|---|---:|---:|---:|---:|---:|---|")
    for trend in trends:
        quarters = " | ".join(f"{trend.quarter(number):.0f}" for number in range(1, 5))
        print(f"| {trend.name} | {quarters} | {trend.limit():.0f} | {'flat' if trend.is_flat() else 'GROWING'} |")


def process_trends(node: int) -> list[Trend]:
    return [
        Trend("PSS of all processes, MiB", lambda: footprint.pss_mib(node), 8),
        Trend("Unreclaimable memory, MiB", lambda: footprint.unreclaimable_mib(node), 8),
        # The number of warm branches varies with the random mix. Each has two processes and 16 descriptors.
        Trend("File descriptors", lambda: len(footprint.descriptors(node)), 96),
        Trend("Processes", lambda: len(footprint.processes(node)), 12),
    ]


def trends_of(node: int, directory: Path) -> list[Trend]:
    def other_files_mib() -> float:
        others = (path for path in directory.iterdir() if path.name not in ("raft", "state"))
        return sum(map(footprint.disk_mib, others)) + footprint.open_files_mib(node, str(directory))

    return [
        *process_trends(node),
        Trend("Raft log, peak MiB", lambda: footprint.disk_mib(directory / "raft"), 65, max),
        Trend("State, peak MiB", lambda: footprint.disk_mib(directory / "state"), 16, max),
        Trend("Blobs and other files, MiB", other_files_mib, 8),
    ]


def run_scenario(scenario: Scenario, address: str, number: int, size: int) -> None:
    with contextlib.closing(Client(address, timeout=REQUEST_TIMEOUT_SECS)) as client:
        scenario(client, f"s{number}", size)


def send_load(address: str, trends: list[Trend], count: int, rate: float, seed: int) -> Counter[str]:
    """Starts scenarios on schedule and samples the trends. Raises the first error of a scenario."""
    generator = random.Random(seed)
    scenarios = generator.choices(list(WEIGHTS), list(WEIGHTS.values()), k=count)
    pending: set[Future[None]] = set()
    started = time.monotonic()
    with ThreadPoolExecutor(SCENARIOS_AT_ONCE_MAX) as pool:
        for number, scenario in enumerate(scenarios):
            time.sleep(max(0, started + number / rate - time.monotonic()))
            for finished in [future for future in pending if future.done()]:
                pending.remove(finished)
                finished.result()
            if len(pending) >= SCENARIOS_AT_ONCE_MAX:
                sys.exit(f"the node fell behind after {number / rate:.0f} s; lower --rate if the machine is busy")
            if number % max(round(rate), count // SAMPLES) == 0:
                for trend in trends:
                    trend.samples.append(trend.measure())
            pending.add(pool.submit(run_scenario, scenario, address, number, generator.randrange(1, 5000)))
    for finished in pending:
        finished.result()
    return Counter(scenario.__name__ for scenario in scenarios)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="the mcp-v8 binary")
    parser.add_argument("--seconds", type=int, default=3600, help="the duration of the load")
    parser.add_argument("--rate", type=int, default=10, help="the scenarios that start each second")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--work", type=Path, default=TARGET, help="where to create the node's directory")
    options = parser.parse_args()
    if options.seconds < 4 or options.rate < 1:
        parser.error("--seconds must be at least 4, and --rate at least 1")
    print(f"Seed {options.seed}, {options.rate} scenarios/s for {options.seconds} s.", flush=True)
    options.work.mkdir(parents=True, exist_ok=True)
    with (
        tempfile.TemporaryDirectory(dir=options.work) as directory,
        Node(options.program, *RETENTION_FLAGS, directory=Path(directory), environment=ERRORS_ONLY) as node,
    ):
        store_engine(node.address)
        trends = trends_of(node.process.pid, node.data)
        counts = send_load(node.address, trends, options.seconds * options.rate, options.rate, options.seed)
    print(f"All results were correct: {', '.join(f'{name} {count:,}' for name, count in counts.most_common())}.\n")
    print_trends(trends)
    sys.exit(0 if all(trend.is_flat() for trend in trends) else 1)


if __name__ == "__main__":
    main()
