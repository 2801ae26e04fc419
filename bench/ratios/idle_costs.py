"""What a small run costs beside waiting runs, beside warm sessions, with a tool call and after a long history."""

import contextlib
import itertools
import json
import statistics
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import footprint
import slow_tool
from harness import Client, Comparison, Harness, Samples, ratios
from small_runs import COUNT, store_engine

from tests.harness.testbed import Node, wait_until

RUNS_PER_ROUND = 500
# Ends the round of a node that has become very slow.
ROUND_SECS_MAX = 4
WAITING_RUNS = 300
WARM_SESSIONS = 1000
SESSIONS_IN_TURN = 500
CONST_RUNS = 20_000
IDLE_SECS = 2
SETTLE_SECS = 0.1
WAIT = {"code": "await new Promise((resolve) => setTimeout(resolve, 290_000))", "timeout_ms": 300_000}
CONST = "const thirds = Array.from({ length: 20 }, (_, index) => Math.round(index / 3)); JSON.stringify(thirds).length"
# Lets a baseline whose default is 64 processes keep all sessions warm.
WARM_FLAGS = ("--sessions-warm-max=2000", "--sessions-warm-mb=12000")
SERIAL_NUMBERS = itertools.count()

# The samples of a case, and those of its reference.
Pair = tuple[Samples, Samples]


@dataclass
class RunCost:
    median_ms: float
    cpu: footprint.CpuTime


def cost(node: Node, code: str, sessions: Iterator[str | None]) -> RunCost:
    """Measures one round of consecutive runs, including the work that follows the last response."""
    client = Client(node.address)
    times_ms: Samples = []
    before = footprint.cpu_time(node.process.pid)
    while len(times_ms) < RUNS_PER_ROUND and sum(times_ms) < ROUND_SECS_MAX * 1000:
        started = time.perf_counter()
        client.run(f"{code} // {next(SERIAL_NUMBERS)}", session=next(sessions))
        times_ms.append((time.perf_counter() - started) * 1000)
    time.sleep(SETTLE_SECS)
    return RunCost(statistics.median(times_ms), (footprint.cpu_time(node.process.pid) - before) / len(times_ms))


def counter_cost(node: Node) -> RunCost:
    return cost(node, COUNT, itertools.repeat("counter"))


def alternate(harness: Harness, case: Callable[[], float], reference: Callable[[], float]) -> Pair:
    rounds = [(case(), reference()) for _ in range(harness.rounds)]
    return [values[0] for values in rounds], [values[1] for values in rounds]


def compare(name: str, goal: str, pairs: dict[str, Pair]) -> Comparison:
    return Comparison(name, "ms", *pairs["current"], goal, ratios(*pairs["baseline"]) if "baseline" in pairs else [])


@contextlib.contextmanager
def node_with_sessions(harness: Harness, build: str, count: int, *flags: str) -> Iterator[Node]:
    with harness.process(build, *flags) as node:
        store_engine(node.address)
        client = Client(node.address)
        for number in range(count):
            client.run(COUNT, session=f"s{number}")
        yield node


def waiting_runs(harness: Harness) -> Iterator[Comparison]:
    def measure(build: str) -> Pair:
        with node_with_sessions(harness, build, 0) as busy, node_with_sessions(harness, build, 0) as alone, contextlib.ExitStack() as stack:
            for number in range(WAITING_RUNS):
                client = stack.enter_context(contextlib.closing(Client(busy.address)))
                client.request("POST", "/api/exec", json.dumps({**WAIT, "session": f"s{number}"}), {"Content-Type": "application/json"})
                # A burst would overflow the queue.
                time.sleep(0.01)
            # Each run has its own process and that of its session.
            wait_until("the runs to start", lambda: len(footprint.processes(busy.process.pid)) > 2 * WAITING_RUNS)
            return alternate(harness, lambda: counter_cost(busy).median_ms, lambda: counter_cost(alone).median_ms)

    name = f"Time of a small session run beside {WAITING_RUNS} waiting ones ÷ alone"
    yield compare(name, "≤ 1.5", {build: measure(build) for build in harness.programs})


def idle_cpu_ms(node: Node) -> float:
    before = footprint.cpu_time(node.process.pid)
    time.sleep(IDLE_SECS)
    return (footprint.cpu_time(node.process.pid) - before).total_ms


def warm_sessions(harness: Harness) -> Iterator[Comparison]:
    commits: dict[str, Pair] = {}
    idle: dict[str, Pair] = {}
    session_mib: dict[str, Samples] = {"baseline": []}

    def measure(build: str) -> None:
        flags = WARM_FLAGS if build == "baseline" else ()
        with node_with_sessions(harness, build, WARM_SESSIONS, *flags) as full, node_with_sessions(harness, build, 0, *flags) as empty:
            commits[build] = alternate(harness, lambda: counter_cost(full).cpu.node_ms, lambda: counter_cost(empty).cpu.node_ms)
            time.sleep(3 * IDLE_SECS)
            idle[build] = alternate(harness, lambda: idle_cpu_ms(full), lambda: IDLE_SECS * 1000 / 100)
            assert len(footprint.processes(full.process.pid)) > WARM_SESSIONS, "this machine has too little memory for the sessions"
            added_mib = footprint.total_memory_mib(full.process.pid) - footprint.total_memory_mib(empty.process.pid)
            session_mib[build] = [added_mib / WARM_SESSIONS]

    for build in harness.programs:
        measure(build)
    yield compare(f"The node's CPU for a commit with {WARM_SESSIONS:,} warm sessions ÷ none", "≤ 1.3", commits)
    yield compare(f"CPU of an idle node with {WARM_SESSIONS:,} warm sessions ÷ 1% of a core", "≤ 1", idle)
    yield Comparison("Memory of a small warm session", "MiB", session_mib["current"], session_mib["baseline"])


def sessions_in_turn(harness: Harness) -> Iterator[Comparison]:
    def measure(build: str) -> Pair:
        with node_with_sessions(harness, build, SESSIONS_IN_TURN) as node:
            sessions = itertools.cycle(f"s{number}" for number in range(SESSIONS_IN_TURN))
            return alternate(harness, lambda: cost(node, COUNT, sessions).cpu.total_ms, lambda: counter_cost(node).cpu.total_ms)

    name = f"CPU of a small run with {SESSIONS_IN_TURN} sessions in turn ÷ one session"
    yield compare(name, "≤ 1.5", {build: measure(build) for build in harness.programs})


def tool_call(harness: Harness) -> Iterator[Comparison]:
    def measure(build: str) -> Pair:
        with harness.process(build, slow_tool.config_flag(harness.work)) as node:
            call = "await tools.slow.wait({ ms: 0 })"
            stateless = itertools.repeat(None)
            Client(node.address).run(call)
            return alternate(harness, lambda: cost(node, call, stateless).cpu.workers_ms, lambda: cost(node, "1", stateless).cpu.workers_ms)

    yield compare("The worker's CPU for a stateless tool call ÷ no call", "≤ 2.2", {build: measure(build) for build in harness.programs})


def long_history(harness: Harness) -> Iterator[Comparison]:
    def measure(build: str) -> Pair:
        with node_with_sessions(harness, build, 0) as node:
            client = Client(node.address)
            for _ in range(CONST_RUNS):
                client.run(CONST, session="old")

            def worker_ms(session: str) -> float:
                return cost(node, CONST, itertools.repeat(session)).cpu.workers_ms

            return alternate(harness, lambda: worker_ms("old"), lambda: worker_ms(f"new-{next(SERIAL_NUMBERS)}"))

    name = f"The worker's CPU after {CONST_RUNS:,} runs with `const` ÷ a new session"
    yield compare(name, "≤ 1.5", {build: measure(build) for build in harness.programs})
