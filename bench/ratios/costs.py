#!/usr/bin/env python3
"""Measures the CPU time and lasting bytes of a run, the memory of a warm session, and a restore.

With --baseline, both builds get the same runs in turn, and the table shows their ratios. See bench/README.md.
"""

import argparse
import contextlib
import dataclasses
import json
import math
import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import footprint
import report
import slow_tool
from cost_workloads import PANDAS_JOB, WORKLOADS, Workload
from harness import ERRORS_ONLY, TARGET, Client, Comparison, Json
from small_runs import COUNT, store_engine

from tests.harness.python_runtime import runtime_directory
from tests.harness.testbed import Node, wait_until

PARTS = (*WORKLOADS, "waiting")
# An agent of the fleet makes this many runs within the default `pack-after-secs`.
RUNS_PER_PACK = 37
PACK_GRACE_SECS = 2
IDLE_WINDOW_SECS = 0.4
IDLE_CORES_MAX = 0.05
STATELESS_RUNS = 15
WAITING_RUNS = 200
WAIT_SECS = 5
# A burst would overflow the queue.
ARRIVAL_SECS = 0.01

# The measured build's node, then the baseline's if there is one.
Nodes = list[Node]
# One value for each node.
Values = list[float]


def cpu_ms(node: Node) -> float:
    return footprint.cpu_time(node.process.pid).total_ms


def workers_mib(node: Node) -> float:
    """Counts heap files in full, because PSS has only the pages that a process has touched."""
    pid = node.process.pid
    untouched_mib = footprint.open_files_mib(pid, "/memfd:") - footprint.pss_mib(pid, "Pss_Shmem")
    return sum(map(footprint.process_memory_mib, footprint.processes(pid)[1:])) + untouched_mib


def packed_runs(node: Node) -> float:
    return Client(node.address).metric("history_packed_runs_total")


def lasting_kib(node: Node) -> float:
    """Deletes the released blobs and compacts the state first."""
    for command in "reclaim", "compact":
        node.cli("admin", "--directory-path", node.data, command)
    wait_idle([node])
    return sum(footprint.disk_mib(node.data / part) for part in ("blobs", "state")) * 1024


class Meter:
    """Measures how much a quantity grows on each node."""

    def __init__(self, nodes: Nodes, read: Callable[[Node], float]) -> None:
        self._read = read
        self._starts = {node: read(node) for node in nodes}

    def growth(self, *, per: float = 1) -> Values:
        return [(self._read(node) - start) / per for node, start in self._starts.items()]

    def lap(self, *, per: float) -> Values:
        """Returns the growth, and starts the next measurement."""
        starts, self._starts = self._starts, {node: self._read(node) for node in self._starts}
        return [(self._starts[node] - start) / per for node, start in starts.items()]


def wait_idle(nodes: Nodes) -> None:
    def is_idle() -> bool:
        cpu = Meter(nodes, cpu_ms)
        time.sleep(IDLE_WINDOW_SECS)
        return max(cpu.growth(per=IDLE_WINDOW_SECS * 1000)) < IDLE_CORES_MAX

    wait_until("the nodes to finish their background work", is_idle, interval_secs=0)


@contextlib.contextmanager
def start(options: argparse.Namespace, config: str = "", *flags: str) -> Iterator[Nodes]:
    with contextlib.ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.work)))
        flags = (slow_tool.config_flag(work, config), *flags)
        nodes = [
            stack.enter_context(Node(program, *flags, name=name, directory=work / name, environment=ERRORS_ONLY))
            for name, program in (("current", options.program), ("baseline", options.baseline))
            if program
        ]
        for node in nodes:
            store_engine(node.address)
        yield nodes


class AlternatingClient:
    """Sends each run to all nodes, which take turns to go first."""

    def __init__(self, nodes: Nodes) -> None:
        self._clients = [Client(node.address) for node in nodes]

    def run(self, **request: Json) -> None:
        self._clients.reverse()
        results = [client.run(**request).get("result") for client in self._clients]
        if results[0] != results[-1]:
            sys.exit(f"the builds returned {results[0]!r} and {results[-1]!r} for {request['code']}")


def run_sessions(nodes: Nodes, workload: Workload, sessions: list[str]) -> None:
    client = AlternatingClient(nodes)
    requests = {session: workload.requests(session) for session in sessions}
    for _ in range(workload.runs):
        due = time.monotonic() + workload.interval_secs
        for session in sessions:
            client.run(**next(requests[session]), session=session)
        time.sleep(max(0, due - time.monotonic()))


def wait_packed(packed: Meter, runs: int, pack_after_secs: int) -> None:
    """A build may leave some runs unpacked, so the wait also ends when the last pack is overdue."""
    deadline = time.monotonic() + pack_after_secs + PACK_GRACE_SECS
    while min(counts := packed.growth()) < runs:
        if time.monotonic() > deadline:
            print(f"Of {runs} runs, each build packed: {', '.join(f'{count:.0f}' for count in counts)}.", file=sys.stderr)
            return
        time.sleep(1)


def cpu_per_run(nodes: Nodes, requests: list[Json]) -> Values:
    cpu, client = Meter(nodes, cpu_ms), AlternatingClient(nodes)
    for request in requests:
        client.run(**request)
    wait_idle(nodes)
    return cpu.growth(per=len(requests))


def compare(name: str, unit: str, goal: str, rounds: list[Values]) -> Comparison:
    return Comparison(name, unit, [values[0] for values in rounds], [value for values in rounds for value in values[1:]], goal)


def warm_up(nodes: Nodes, workload: Workload) -> None:
    """Loads what all sessions share: the engine, the template and the tool's server."""
    for node in nodes:
        Client(node.address).run(**next(workload.requests("warm-up")), session=f"warm-up-{node.process.pid}")
    wait_idle(nodes)


def session_costs(options: argparse.Namespace, workload: Workload) -> Iterator[Comparison]:
    pack_after_secs = math.ceil(RUNS_PER_PACK * workload.interval_secs)
    config = f"[history]\npack-after-secs = {pack_after_secs}\n"
    if workload.is_python:
        config += f'[python]\nruntime = "{runtime_directory()}"\npackages = ["pandas"]\n'
    rounds = [[f"s{options.seed}-{number}-{index}" for index in range(workload.sessions)] for number in range(options.rounds)]
    runs = workload.sessions * workload.runs
    with start(options, config, *(["--python"] if workload.is_python else [])) as nodes:
        warm_up(nodes, workload)
        if workload.is_python:
            _, *stateless = (cpu_per_run(nodes, [PANDAS_JOB] * STATELESS_RUNS) for _ in range(options.rounds + 1))
            yield compare("pandas, stateless: CPU of a run", "ms", "≤ 0.8", stateless)
        disk, memory = Meter(nodes, lasting_kib), Meter(nodes, workers_mib)
        cpu_rounds, memory_rounds, disk_rounds = [], [], []
        for sessions in rounds:
            packed, cpu = Meter(nodes, packed_runs), Meter(nodes, cpu_ms)
            run_sessions(nodes, workload, sessions)
            wait_packed(packed, runs, pack_after_secs)
            wait_idle(nodes)
            cpu_rounds.append(cpu.growth(per=runs))
            # Idle sessions of earlier rounds still change in size, so all are measured together.
            memory_rounds.append(memory.growth(per=len(sessions) * len(cpu_rounds)))
            disk_rounds.append(disk.lap(per=runs))
        yield compare(f"{workload.name}: CPU of a run", "ms", workload.cpu_goal, cpu_rounds)
        yield compare(f"{workload.name}: lasting bytes of a run", "KiB", workload.bytes_goal, disk_rounds)
        yield compare(f"{workload.name}: warm memory", "MiB", "≤ 1.2", memory_rounds)
        for node in nodes:
            node.stop()
            node.restart()
        warm_up(nodes, workload)
        language = "python" if workload.is_python else "javascript"
        restores = [cpu_per_run(nodes, [{"code": "0", "language": language, "session": name} for name in names]) for names in rounds]
        yield compare(f"{workload.name}: CPU of a restore", "ms", "≤ 2", restores)


def wait_in_sessions(nodes: Nodes, sessions: list[str]) -> tuple[Values, Values]:
    """Returns the millicores while all runs wait, and the whole CPU time of a run."""
    total = Meter(nodes, cpu_ms)
    wait_secs = WAIT_SECS * max(1, len(sessions) / WAITING_RUNS)
    first_end = time.monotonic() + wait_secs
    clients = []
    for session in sessions:
        body = json.dumps({"code": f"await tools.slow.wait({{ ms: {wait_secs * 1000} }}); {COUNT}", "session": session})
        for node in nodes:
            clients.append(Client(node.address))
            clients[-1].request("POST", "/api/exec", body, {"Content-Type": "application/json"})
        time.sleep(ARRIVAL_SECS)
    # This run queues behind those that have not started yet.
    AlternatingClient(nodes).run(code="0", session="last")
    time.sleep(IDLE_WINDOW_SECS)
    waiting = Meter(nodes, cpu_ms)
    if (window_secs := first_end - time.monotonic() - IDLE_WINDOW_SECS) <= 0:
        sys.exit("the runs started too slowly; use an idle machine, or fewer --sessions")
    time.sleep(window_secs)
    millicores = waiting.growth(per=window_secs)
    for client in clients:
        with contextlib.closing(client):
            if (execution := json.load(client.getresponse()))["status"] != "completed":
                sys.exit(f"a run failed: {execution}")
    wait_idle(nodes)
    return millicores, total.growth(per=len(sessions))


def waiting_costs(options: argparse.Namespace) -> Iterator[Comparison]:
    sessions = [f"s{index}" for index in range(options.sessions or WAITING_RUNS)]
    with start(options) as nodes:
        cpu_per_run(nodes, [{"code": "await tools.slow.wait({ ms: 0 })", "session": session} for session in sessions])
        rounds = [wait_in_sessions(nodes, sessions) for _ in range(options.rounds)]
    yield compare(f"CPU while {len(sessions)} runs wait", "millicores", "≤ 0.4", [waiting for waiting, _ in rounds])
    yield compare("CPU of such a run, with its start and commit", "ms", "", [total for _, total in rounds])


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench/costs", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="the mcp-v8 binary")
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)} (default: all)")
    parser.add_argument("--baseline", help="a binary to compare it with, of release 0.5.0 or later")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--sessions", type=int, help="the sessions of a round (default: depends on the part)")
    parser.add_argument("--runs", type=int, help="the runs of a session (default: depends on the part)")
    parser.add_argument("--interval-secs", type=float, help="the least time between a session's runs (default: depends on the part)")
    parser.add_argument("--seed", type=int, default=1, help="selects the scripts and their inputs")
    parser.add_argument("--work", type=Path, default=TARGET, help="where to create the nodes' directories")
    options = parser.parse_intermixed_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"unknown part {', '.join(unknown)}; choose from {', '.join(PARTS)}")
    if any(value is not None and value <= 0 for value in (options.rounds, options.sessions, options.runs, options.interval_secs)):
        parser.error("--rounds, --sessions, --runs and --interval-secs must be positive")
    options.work = options.work.resolve()
    return options


def main() -> None:
    options = parse_options()
    options.work.mkdir(parents=True, exist_ok=True)
    sizes = {name: value for name in ("sessions", "runs", "interval_secs") if (value := getattr(options, name))}
    print(f"{os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}.\n\n{report.TABLE_HEAD}", flush=True)
    for part in options.parts or PARTS:
        rows = waiting_costs(options) if part == "waiting" else session_costs(options, dataclasses.replace(WORKLOADS[part], **sizes))
        for row in rows:
            print(report.table_row(row), flush=True)


if __name__ == "__main__":
    main()
