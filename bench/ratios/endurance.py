#!/usr/bin/env python3
"""Sends mixed load to a new node at a fixed rate, checks every result, and fails if the node leaks.

The node retains finished work only briefly, so that it reaches a steady state in the first quarter of the test. Under load,
the verdict compares the last quarter with the second; a test of a few minutes may fail because caches are still filling.
At rest, the node may have no more descriptors, processes or reservations after the load than before it.
"""

import argparse
import contextlib
import itertools
import math
import random
import re
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import footprint
from endurance_scenarios import (
    CODE_BYTES_MAX,
    IDLE_SECS,
    REQUEST_TIMEOUT_SECS,
    SESSION_QUEUE_MAX,
    VARIANT_SIZES,
    WEIGHTS,
    Case,
    LineCounter,
    Scenario,
    prepare,
)
from harness import ERRORS_ONLY, TARGET, Client, Samples
from small_runs import store_engine

from tests.harness.testbed import Node, reserve_port

RETENTION_FLAGS = (
    "--heap-ttl-secs=20",
    "--task-ttl-secs=20",
    "--execution-ttl-secs=20",
    "--blob-check-secs=20",
    "--snapshot-log-bytes=8388608",
)
SAMPLES = 240
SCENARIOS_AT_ONCE_MAX = 64
GROWTH_FRACTION_MAX = 0.1
# Long enough for an abandoned session to expire, and then its heaps.
REST_SECS = 4 * IDLE_SECS
# What an abandoned request could fail to give back.
RESERVATION_GAUGES = ("memory_in_flight_bytes", "run_running_executions", "run_away_executions", "run_queued_executions")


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
        Trend("Processes", lambda: len(footprint.descendants(node)), 12),
    ]


def trends_of(node: int, directory: Path) -> list[Trend]:
    def other_files_mib() -> float:
        others = (path for path in directory.iterdir() if path.name not in ("raft", "state"))
        return sum(map(footprint.disk_mib, others)) + footprint.open_files_mib(node, str(directory))

    return [
        *process_trends(node),
        Trend("Anonymous memory of the node itself, MiB", lambda: footprint.status(node, "RssAnon") / 1024, 8),
        Trend("Threads", lambda: footprint.status(node, "Threads"), 8),
        Trend("Raft log, peak MiB", lambda: footprint.disk_mib(directory / "raft"), 65, max),
        Trend("State, peak MiB", lambda: footprint.disk_mib(directory / "state"), 16, max),
        Trend("Blobs and other files, MiB", other_files_mib, 8),
    ]


@dataclass
class Bench:
    node: Node
    sse_port: int
    counter: LineCounter

    def run(self, scenario: Scenario, name: str, size: int) -> None:
        with contextlib.closing(Client(self.node.address, timeout=REQUEST_TIMEOUT_SECS)) as client:
            try:
                scenario(Case(client, name, size, self.node, self.sse_port, self.counter.port))
            except BaseException as error:
                error.add_note(f"in the scenario {scenario.__name__}, with the size {size}")
                raise

    def holdings(self) -> Counter[str]:
        """Counts the node's descriptors, processes and reservations by kind."""
        pid = self.node.process.pid
        held = Counter({"Connections to the TCP server": len(self.counter.open_connections)})
        for descriptor in footprint.descriptors(pid):
            with footprint.IGNORE_VANISHED:
                target = str(descriptor.readlink()).removeprefix(f"{self.node.directory}/")
                held[f"Descriptors: {re.sub(r'[0-9a-f]{8,}|(?<![a-z])[0-9]+', 'N', target)}"] += 1
        for descendant in footprint.descendants(pid):
            with footprint.IGNORE_VANISHED:
                program = Path(f"/proc/{descendant}/cmdline").read_text().partition("\0")[0]
                held[f"Processes: {program or 'zombies'}"] += 1
        for command_line in Path("/proc").glob("[0-9]*/cmdline"):
            with footprint.IGNORE_VANISHED:
                held["Kept processes, including orphans"] += command_line.read_bytes().startswith(f"kept-by-{pid}\0".encode())
        with contextlib.closing(Client(self.node.address, timeout=REQUEST_TIMEOUT_SECS)) as client:
            held.update({f"Metric {gauge}": round(client.metric(gauge)) for gauge in RESERVATION_GAUGES})
        return held

    def holdings_at_rest(self) -> Counter[str]:
        """Takes the lowest of several samples, because periodic work opens files too."""
        time.sleep(REST_SECS)
        lowest = self.holdings()
        for _ in range(10):
            time.sleep(0.5)
            lowest &= self.holdings()
        return lowest


def print_holdings(before: Counter[str], after: Counter[str]) -> None:
    print("| At rest | Before | After | Verdict |\n|---|---:|---:|---|")
    for name in sorted(before | after):
        print(f"| {name} | {before[name]} | {after[name]} | {'LEAKED' if after[name] > before[name] else 'released'} |")


def send_load(bench: Bench, cases: Sequence[tuple[Scenario, int]], rate: float, trends: list[Trend], prefix: str) -> None:
    """Starts scenarios on schedule and samples the trends. Raises the first error of a scenario."""
    pending: set[Future[None]] = set()
    started = time.monotonic()
    with ThreadPoolExecutor(SCENARIOS_AT_ONCE_MAX) as pool:
        for number, (scenario, size) in enumerate(cases):
            time.sleep(max(0, started + number / rate - time.monotonic()))
            for finished in [future for future in pending if future.done()]:
                pending.remove(finished)
                finished.result()
            if len(pending) >= SCENARIOS_AT_ONCE_MAX:
                sys.exit(f"the node fell behind after {number / rate:.0f} s; lower --rate if the machine is busy")
            if number % max(math.ceil(rate), len(cases) // SAMPLES) == 0:
                for trend in trends:
                    trend.samples.append(trend.measure())
            pending.add(pool.submit(bench.run, scenario, f"{prefix}{number}", size))
    for finished in pending:
        finished.result()


@contextlib.contextmanager
def start(program: str, work: Path) -> Iterator[Bench]:
    work.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=work) as directory, LineCounter() as counter:
        config = Path(directory, "config.toml")
        config.write_text(f"[commands]\nbackground-secs = {IDLE_SECS}\nbackground-sessions = {SCENARIOS_AT_ONCE_MAX}\n")
        sse_port = reserve_port()
        flags = [f"--config={config.resolve()}", "--allow-commands", f"--allow-net=tcp://127.0.0.1:{counter.port}"]
        flags += [f"--sse-port={sse_port}", f"--tcp-idle-secs={IDLE_SECS}", f"--session-queue-max={SESSION_QUEUE_MAX}"]
        flags.append(f"--code-bytes-max={CODE_BYTES_MAX}")
        with Node(program, *RETENTION_FLAGS, *flags, directory=Path(directory), environment=ERRORS_ONLY) as node:
            store_engine(node.address)
            with contextlib.closing(Client(node.address)) as client:
                prepare(client)
            yield Bench(node, sse_port, counter)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="the mcp-v8 binary")
    parser.add_argument("--seconds", type=int, default=3600, help="the duration of the load")
    parser.add_argument("--rate", type=float, default=10, help="the scenarios that start each second")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--work", type=Path, default=TARGET, help="where to create the node's directory")
    options = parser.parse_args()
    if options.seconds * min(options.rate, 1) < 8:
        parser.error("the test needs at least 8 seconds and 8 scenarios")
    print(f"Seed {options.seed}, {options.rate:g} scenarios/s for {options.seconds} s.", flush=True)
    generator = random.Random(options.seed)
    scenarios = generator.choices(list(WEIGHTS), list(WEIGHTS.values()), k=round(options.seconds * options.rate))
    with start(options.program, options.work) as bench:
        # Whatever the node opens on first use and then keeps must be open before the first count.
        send_load(bench, list(itertools.product(WEIGHTS, VARIANT_SIZES)), options.rate, [], "first")
        before = bench.holdings_at_rest()
        trends = trends_of(bench.node.process.pid, bench.node.data)
        cpu_before = footprint.cpu_time(bench.node.process.pid)
        send_load(bench, [(scenario, generator.randrange(1, 5000)) for scenario in scenarios], options.rate, trends, "s")
        cores = (footprint.cpu_time(bench.node.process.pid) - cpu_before).total_ms / 1000 / options.seconds
        after = bench.holdings_at_rest()
    counts = Counter(scenario.__name__ for scenario in scenarios)
    print(f"All results were correct: {', '.join(f'{name} {count:,}' for name, count in counts.most_common())}.")
    print(f"The node and its workers used {cores:.2f} cores.\n")
    print_trends(trends)
    print()
    print_holdings(before, after)
    sys.exit(0 if all(trend.is_flat() for trend in trends) and after <= before else 1)


if __name__ == "__main__":
    main()
