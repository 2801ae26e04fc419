#!/usr/bin/env python3
"""Measures what a session's history adds to the replicated state, and the rate of runs beside an older build.

Fails if the state grows by more than 300 bytes a run, or if a session has lost a run after a restart.
"""

import argparse
import contextlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from harness import ERRORS_ONLY, TARGET, Client

from tests.harness.testbed import Node, wait_until

SCRIPT = """const rows = Array.from({length: 100}, (_, id) => ({id, score: Math.random()}));
rows.sort((a, b) => a.score - b.score);
globalThis.count = (globalThis.count ?? 0) + 1"""
CLIENTS = 4
STATE_BYTES_PER_RUN_MAX = 300
ROUNDS = 10
# The baseline stores every delta, so it runs only this many per session and round.
COMPARED_RUNS_MAX = 250
PACK_TIMEOUT_SECS = 300


@dataclass
class MeasuredNode:
    program: Path
    directory: Path
    address: str
    sessions: set[str] = field(default_factory=set)

    def rate(self, prefix: str, runs: range, session_runs: int) -> float:
        """Each client sends the runs with these numbers, and starts a new session after every `session_runs`."""

        def client(number: int) -> None:
            connection = Client(self.address)
            for run in runs:
                session = f"{prefix}-{number}-{run // session_runs}"
                self.sessions.add(session)
                connection.run(SCRIPT, session=session)

        started = time.monotonic()
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(client, range(CLIENTS)))
        return len(runs) * CLIENTS / (time.monotonic() - started)

    def packed_runs(self) -> int:
        return int(Client(self.address).metric("history_packed_runs_total"))

    def disk_mb(self, name: str) -> int:
        # du fails if a temporary file disappears, but still prints the total.
        return int(subprocess.run(["du", "-sm", self.directory / name], capture_output=True, check=False).stdout.split()[0])

    def state_bytes(self) -> int:
        """Returns the size of a snapshot, which has the keys and values of all rows."""
        command = [str(self.program), "admin", "--directory-path", str(self.directory), "--timeout-secs", "600", "snapshot"]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        return max(file.stat().st_size for file in (self.directory / "snapshots").iterdir())


@contextlib.contextmanager
def start(program: Path, directory: Path, config: str = "") -> Iterator[MeasuredNode]:
    file = directory.with_suffix(".toml")
    file.write_text(config)
    with Node(program, "--config", file, name=directory.name, directory=directory, environment=ERRORS_ONLY) as node:
        yield MeasuredNode(program, node.data, node.address)
        node.stop()


def fill(current: MeasuredNode, baseline: MeasuredNode, runs_per_round: int, session_runs: int) -> None:
    compared = min(runs_per_round, COMPARED_RUNS_MAX)
    sustained = runs_per_round - compared
    print("| Runs | `state/`, MiB | `blobs/`, MiB | Runs/s | In new sessions | Baseline: runs | `state/`, MiB | In new sessions |")
    print("|---:|---:|---:|---:|---:|---:|---:|---:|")
    ratios = []
    for number in range(1, ROUNDS + 1):
        sustained_rate = current.rate("sustained", range((number - 1) * sustained, number * sustained), session_runs)
        order = (current, baseline) if number % 2 else (baseline, current)
        # Each top-level declaration slows a session's later runs, so the nodes are compared in sessions of equal length.
        rates = {node.address: node.rate(f"round{number}", range(compared), compared) for node in order}
        ratios.append(rates[current.address] / rates[baseline.address])
        cells = [number * runs_per_round * CLIENTS, current.disk_mb("state"), current.disk_mb("blobs"), sustained_rate]
        cells += [rates[current.address], number * compared * CLIENTS, baseline.disk_mb("state"), rates[baseline.address]]
        print("|", " | ".join(f"{cell:,.0f}" for cell in cells), "|", flush=True)
    print(f"\n* Rate relative to the baseline: {statistics.median(ratios):.2f} (rounds: {min(ratios):.2f} to {max(ratios):.2f})")
    print(f"* State of the baseline: {baseline.state_bytes() / (ROUNDS * compared * CLIENTS):,.0f} bytes a run")


def measure(program: Path, baseline_program: Path, baseline_config: str, work: Path, runs_per_round: int, session_runs: int) -> None:
    runs = ROUNDS * runs_per_round * CLIENTS
    with start(program, work / "current") as current, start(baseline_program, work / "baseline", baseline_config) as baseline:
        fill(current, baseline, runs_per_round, session_runs)
        sessions = current.sessions
        print(f"* State right after the load: {current.state_bytes() / runs:,.0f} bytes a run")
        unpacked = runs - current.packed_runs()
    # This setting saves waiting five minutes for the last runs.
    with start(program, work / "current", "[history]\npack-after-secs = 1") as current:
        subject = f"the last {unpacked} runs to be packed"
        wait_until(subject, lambda: current.packed_runs() >= unpacked, timeout_secs=PACK_TIMEOUT_SECS, interval_secs=0.5)
        bytes_per_run = current.state_bytes() / runs
        print(f"* State with the last {unpacked} runs packed: {bytes_per_run:,.0f} bytes a run")
        counts = [Client(current.address).run("globalThis.count ?? 0", session=session)["result"] for session in sessions]
    if sum(counts) != runs:
        sys.exit(f"the sessions counted {counts} runs instead of {runs}")
    if bytes_per_run > STATE_BYTES_PER_RUN_MAX:
        sys.exit(f"the state has more than {STATE_BYTES_PER_RUN_MAX} bytes a run")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("baseline", type=Path)
    parser.add_argument("--baseline-config", default="", help="TOML, such as history.pack=false")
    parser.add_argument("--runs", type=int, default=200_000)
    parser.add_argument("--session-runs", type=int, default=1000, help="the runs after which a client starts a new session")
    parser.add_argument("--work", type=Path, default=TARGET, help="a directory with 35 KB of free space per run")
    options = parser.parse_args()
    if options.session_runs < 1:
        parser.error("--session-runs must be at least 1")
    program, baseline = options.program.resolve(), options.baseline.resolve()
    runs_per_round = max(1, options.runs // (ROUNDS * CLIENTS))
    with tempfile.TemporaryDirectory(dir=options.work) as work:
        measure(program, baseline, options.baseline_config, Path(work).resolve(), runs_per_round, options.session_runs)


if __name__ == "__main__":
    main()
