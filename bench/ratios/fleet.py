#!/usr/bin/env python3
"""Finds the largest number of agents for which a node adds under 100 ms to 99% of their runs.

The fleet grows by a quarter at each step, until two consecutive steps miss the goal. With --hold, it keeps its size instead, and
the benchmark fails if a run fails or the node's memory, descriptors or processes keep growing. With --sizing, it
reports the resources that each agent needs. See bench/README.md.
"""

import argparse
import asyncio
import contextlib
import math
import random
import resource
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import endurance
import footprint
import report
import slow_tool
from fleet_agents import Fleet, Turn, calibrate
from harness import ERRORS_ONLY, TARGET, Client, Comparison
from small_runs import store_engine
from testbed import Node

ADDED_MS_MAX = 100
GROWTH_FACTOR = 1.25
MISSES_MAX = 2
# New agents have started their first run by then.
WARM_UP_SECS = 10
HOLD_SAMPLES = 120
# With fewer runs, one or two slow ones would decide a step's p99.
STEP_RUNS_MIN = 300
TABLE_HEAD = (
    "| Agents | Runs/s | Failed | Added p50 (ms) | p99 | CPU of a run: node (ms) | workers | script alone "
    "| Cores | Millicores per agent | MiB per agent |\n" + "|---:" * 11 + "|"
)


def added_ms(turns: list[Turn], quantile: float) -> float:
    return sorted(turn.added_ms for turn in turns)[math.ceil(len(turns) * quantile) - 1]


def describe_tail(turns: list[Turn]) -> str:
    """Says where the slowest runs lost their time."""
    threshold_ms = added_ms(turns, 0.98)
    slowest = [turn for turn in turns if turn.added_ms >= threshold_ms and turn.added_by_stage_ms]
    if not slowest:
        return ""
    stages = slowest[0].added_by_stage_ms
    means = ", ".join(f"{stage} {statistics.mean(turn.added_by_stage_ms[stage] for turn in slowest):.0f} ms" for stage in stages)
    script = statistics.mode(turn.script for turn in slowest)
    return f"The slowest 2% of the last step's runs, most often {script}, added on average: {means}."


@dataclass
class Step:
    """The measurements at one size of the fleet."""

    agents: int
    seconds: float
    turns: list[Turn]
    cpu: footprint.CpuTime
    memory_mib: float

    def meets_goal(self) -> bool:
        return added_ms(self.turns, 0.99) < ADDED_MS_MAX and not any(turn.error for turn in self.turns)

    def table_row(self) -> str:
        runs = len(self.turns)
        millicores = self.cpu.total_ms / self.seconds
        latency = (added_ms(self.turns, 0.5), added_ms(self.turns, 0.99))
        per_run = (self.cpu.node_ms / runs, self.cpu.workers_ms / runs, statistics.mean(turn.script_ms for turn in self.turns))
        values = (*latency, *per_run, millicores / 1000, millicores / self.agents, self.memory_mib / self.agents)
        failed = sum(bool(turn.error) for turn in self.turns)
        return f"| {self.agents} | {runs / self.seconds:.0f} | {failed} | {' | '.join(map(report.number, values))} |"


@contextlib.contextmanager
def start(program: str, options: argparse.Namespace, seed: int, *flags: str) -> Iterator[tuple[Fleet, Node]]:
    """Runs a node, and yields it with its empty fleet."""
    with tempfile.TemporaryDirectory(dir=options.work) as name:
        directory = Path(name)
        with Node(program, slow_tool.config_flag(directory), *flags, *options.flag, directory=directory, environment=ERRORS_ONLY) as node:
            store_engine(node.address)
            client = Client(node.address)
            client.run("await tools.slow.wait({ ms: 0 })")
            yield Fleet(node.port, calibrate(client), seed), node


async def find_capacity(fleet: Fleet, node: int, agents: int, seconds: float) -> int:
    idle_mib = footprint.total_memory_mib(node)
    capacity = misses = 0
    while misses < MISSES_MAX:
        fleet.grow_to(agents)
        await fleet.observe(WARM_UP_SECS)
        started = time.monotonic()
        before = footprint.cpu_time(node)
        turns = await fleet.observe(seconds) or [Turn(math.inf, 0, "no run ended")]
        while len(turns) < STEP_RUNS_MIN and not any(turn.error for turn in turns):
            turns += await fleet.observe(1)
        cpu = footprint.cpu_time(node) - before
        elapsed_secs = time.monotonic() - started
        step = Step(agents, elapsed_secs, turns, cpu, await asyncio.to_thread(footprint.total_memory_mib, node) - idle_mib)
        print(step.table_row(), flush=True)
        if error := max(turn.error for turn in turns):
            print(error, file=sys.stderr)
        if step.meets_goal():
            capacity, misses = agents, 0
        else:
            misses += 1
        agents = math.ceil(agents * GROWTH_FACTOR)
    print(f"\n{describe_tail(turns)}")
    return capacity


async def hold(fleet: Fleet, node: int, agents: int, seconds: float) -> bool:
    """Returns whether every run succeeded and the resources stayed flat."""
    trends = endurance.process_trends(node)
    turns: list[Turn] = []
    fleet.grow_to(agents)
    started = time.monotonic()
    for sample in range(1, HOLD_SAMPLES + 1):
        turns += await fleet.observe(started + seconds * sample / HOLD_SAMPLES - time.monotonic())
        for trend in trends:
            trend.samples.append(await asyncio.to_thread(trend.measure))
    errors = [turn.error for turn in turns if turn.error]
    print(f"{agents} agents made {len(turns):,} runs in {seconds:.0f} s, of which {len(errors)} failed.", *errors[:1])
    print(f"Added latency: p50 {added_ms(turns, 0.5):.0f} ms, p99 {added_ms(turns, 0.99):.0f} ms.\n")
    endurance.print_trends(trends)
    return not errors and all(trend.is_flat() for trend in trends)


async def print_sizing(fleet: Fleet, node: Node, agents: int, seconds: float) -> None:
    pid = node.process.pid

    def resources() -> tuple[float, float, float, float]:
        # Snapshots bound the Raft log.
        stored_mib = footprint.disk_mib(node.data) - footprint.disk_mib(node.data / "raft")
        return footprint.cpu_time(pid).total_ms, footprint.total_memory_mib(pid), len(footprint.descriptors(pid)), stored_mib

    idle = resources()
    fleet.grow_to(agents)
    turns = await fleet.observe(seconds)
    cpu_ms, memory_mib, descriptors, stored_mib = (after - before for before, after in zip(idle, resources(), strict=True))
    if error := max((turn.error for turn in turns), default="no run ended"):
        sys.exit(error)
    print(f"{agents} agents made {len(turns):,} runs in {seconds:.0f} s. Each run stored {stored_mib * 1024 / len(turns):.0f} KiB.")
    millicores = cpu_ms / seconds / agents
    print(f"Each agent used {millicores:.1f} millicores, {memory_mib / agents:.1f} MiB and {descriptors / agents:.1f} open files.")


def measure(program: str, agents: int, options: argparse.Namespace, seed: int) -> float:
    print(f"\n{program}, seed {seed}:\n\n{TABLE_HEAD}", flush=True)
    with start(program, options, seed) as (fleet, node):
        capacity = asyncio.run(find_capacity(fleet, node.process.pid, agents, options.seconds))
    if not capacity:
        sys.exit(f"{agents} agents already miss the goal: start with fewer, on an idle machine")
    print(f"\nThe node serves {capacity} agents.")
    return capacity


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench/fleet", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="the mcp-v8 binary")
    parser.add_argument("--agents", type=int, default=100, help="the size of the first step")
    parser.add_argument("--baseline", help="an older binary to measure in each round")
    parser.add_argument("--baseline-agents", type=int, default=50, help="the size of its first step")
    parser.add_argument("--seconds", type=int, default=30, help=f"the measured time of a step, extended until {STEP_RUNS_MIN} runs end")
    parser.add_argument("--rounds", type=int, default=1)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--hold", type=int, metavar="SECONDS", help="keep --agents agents for this long")
    mode.add_argument("--sizing", action="store_true", help="run --agents agents for --seconds, and report their resources")
    parser.add_argument("--flag", action="append", default=[], help="a flag for the node, such as --flag=--runs-max=8")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--work", type=Path, default=TARGET, help="where to create the node's directory")
    options = parser.parse_args()
    if min(options.agents, options.baseline_agents, options.seconds, options.rounds) < 1:
        parser.error("the numbers of agents, seconds and rounds must be positive")
    if options.hold is not None and options.hold < HOLD_SAMPLES:
        parser.error(f"--hold must be at least {HOLD_SAMPLES}")
    return options


def main() -> None:
    options = parse_options()
    options.work.mkdir(parents=True, exist_ok=True)
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    if options.hold:
        print(f"Seed {options.seed}.", flush=True)
        with start(options.program, options, options.seed, *endurance.RETENTION_FLAGS) as (fleet, node):
            is_steady = asyncio.run(hold(fleet, node.process.pid, options.agents, options.hold))
        sys.exit(0 if is_steady else 1)
    if options.sizing:
        print(f"Seed {options.seed}.", flush=True)
        with start(options.program, options, options.seed) as (fleet, node):
            asyncio.run(print_sizing(fleet, node, options.agents, options.seconds))
        return
    comparison = Comparison("Agents that one node serves ÷ baseline", "agents", [], [], "≥ 5")
    for seed in range(options.seed, options.seed + options.rounds):
        comparison.measured.append(measure(options.program, options.agents, options, seed))
        if options.baseline:
            comparison.reference.append(measure(options.baseline, options.baseline_agents, options, seed))
    if options.baseline:
        print(f"\n{report.TABLE_HEAD}\n{report.table_row(comparison)}")


if __name__ == "__main__":
    main()
