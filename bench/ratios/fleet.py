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
from fleet_agents import Fleet, Turn, calibrate
from fleet_deployment import Deployment, deploy
from harness import TARGET, Client, Comparison, Samples
from small_runs import store_engine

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
def start(program: str, options: argparse.Namespace, seed: int, *flags: str) -> Iterator[tuple[Fleet, Deployment]]:
    """Runs the nodes, and yields them with their empty fleet."""
    with deploy(program, *flags, *options.flag, size=options.nodes, has_bucket=options.bucket) as deployment:
        for node in deployment.nodes:
            store_engine(node.address)
            Client(node.address).run("await tools.slow.wait({ ms: 0 })")
        jobs = calibrate(Client(deployment.nodes[0].address))
        yield Fleet([node.port for node in deployment.nodes], jobs, seed), deployment


async def find_capacity(fleet: Fleet, deployment: Deployment, agents: int, seconds: float, ageing_secs: float) -> int:
    idle_mib = deployment.memory_mib()
    capacity = misses = 0
    fleet.grow_to(agents)
    await fleet.observe(ageing_secs)
    while misses < MISSES_MAX:
        fleet.grow_to(agents)
        await fleet.observe(WARM_UP_SECS)
        started = time.monotonic()
        deployment.take_bucket_traffic()
        # With hundreds of processes, reading their clocks would delay the agents.
        before = await asyncio.to_thread(deployment.cpu_time)
        turns = await fleet.observe(seconds) or [Turn(math.inf, 0, "no run ended")]
        while len(turns) < STEP_RUNS_MIN and not any(turn.error for turn in turns):
            turns += await fleet.observe(1)
        cpu = deployment.cpu_time() - before
        elapsed_secs = time.monotonic() - started
        step = Step(agents, elapsed_secs, turns, cpu, await asyncio.to_thread(deployment.memory_mib) - idle_mib)
        print(step.table_row(), flush=True)
        if error := max(turn.error for turn in turns):
            print(error, file=sys.stderr)
        if step.meets_goal():
            capacity, misses = agents, 0
        else:
            misses += 1
        agents = math.ceil(agents * GROWTH_FACTOR)
    print(f"\n{describe_tail(turns)}")
    deployment.print_bucket_traffic(len(turns), elapsed_secs)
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


async def measure_sizing(fleet: Fleet, deployment: Deployment, options: argparse.Namespace) -> tuple[float, float]:
    """Prints all resources, and returns the CPU time of a run and the memory of an agent."""
    agents, seconds = options.agents, options.seconds
    idle_mib, idle_descriptors = deployment.memory_mib(), deployment.descriptors()
    fleet.grow_to(agents)
    await fleet.observe(options.ageing_secs)
    stored_before_mib, cpu_before = deployment.stored_mib(), deployment.cpu_time()
    deployment.take_bucket_traffic()
    turns = await fleet.observe(seconds)
    cpu_ms = (deployment.cpu_time() - cpu_before).total_ms
    agent_mib = (deployment.memory_mib() - idle_mib) / agents
    descriptors = (deployment.descriptors() - idle_descriptors) / agents
    if error := max((turn.error for turn in turns), default="no run ended"):
        sys.exit(error)
    runs = len(turns)
    stored_kib = (deployment.stored_mib() - stored_before_mib) * 1024 / runs
    print(f"{agents} agents made {runs:,} runs in {seconds} s. Each took {cpu_ms / runs:.1f} ms of CPU and stored {stored_kib:.0f} KiB.")
    print(f"Added latency: p50 {added_ms(turns, 0.5):.0f} ms, p99 {added_ms(turns, 0.99):.0f} ms.")
    print(f"Each agent used {cpu_ms / seconds / agents:.1f} millicores, {agent_mib:.1f} MiB and {descriptors:.1f} open files.")
    deployment.print_bucket_traffic(runs, seconds)
    return cpu_ms / runs, agent_mib


def compare_sizing(options: argparse.Namespace) -> None:
    def measure_build(program: str, seed: int, cpu_samples: Samples, memory_samples: Samples) -> None:
        print(f"\n{program}, seed {seed}:\n", flush=True)
        with start(program, options, seed) as (fleet, deployment):
            cpu_ms, memory_mib = asyncio.run(measure_sizing(fleet, deployment, options))
        cpu_samples.append(cpu_ms)
        memory_samples.append(memory_mib)

    cpu = Comparison("CPU of a run in the fleet ÷ baseline", "ms", [], [], "≤ 0.65")
    memory = Comparison("Memory of an agent ÷ baseline", "MiB", [], [], "≤ 1.2")
    for seed in range(options.seed, options.seed + options.rounds):
        measure_build(options.program, seed, cpu.measured, memory.measured)
        if options.baseline:
            measure_build(options.baseline, seed, cpu.reference, memory.reference)
    if options.baseline:
        print("", report.TABLE_HEAD, report.table_row(cpu), report.table_row(memory), sep="\n")


def measure(program: str, agents: int, options: argparse.Namespace, seed: int) -> float:
    print(f"\n{program}, seed {seed}:\n\n{TABLE_HEAD}", flush=True)
    with start(program, options, seed) as (fleet, deployment):
        capacity = asyncio.run(find_capacity(fleet, deployment, agents, options.seconds, options.ageing_secs))
    if not capacity:
        sys.exit(f"{agents} agents already miss the goal: start with fewer, on an idle machine")
    print(f"\nThe capacity is {capacity} agents.")
    return capacity


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench/fleet", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="the mcp-v8 binary")
    parser.add_argument("--agents", type=int, default=100, help="the size of the first step")
    parser.add_argument("--baseline", help="an older binary to measure in each round")
    parser.add_argument("--baseline-agents", type=int, default=100, help="the size of its first step")
    parser.add_argument("--seconds", type=int, default=30, help=f"the measured time of a step, extended until {STEP_RUNS_MIN} runs end")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--ageing-secs", type=int, default=0, help="how long the first agents run before the search or the sizing")
    parser.add_argument("--nodes", type=int, default=1, help="the size of the cluster")
    parser.add_argument("--bucket", action="store_true", help="add a SeaweedFS bucket, and count its requests")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--hold", type=int, metavar="SECONDS", help="keep --agents agents for this long")
    mode.add_argument("--sizing", action="store_true", help="run --agents agents for --seconds, and report their resources")
    parser.add_argument("--flag", action="append", default=[], help="a flag for the node, such as --flag=--runs-max=8")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--work", type=Path, default=TARGET, help="where to create the node's directory")
    options = parser.parse_args()
    if min(options.agents, options.baseline_agents, options.seconds, options.rounds, options.nodes) < 1 or options.ageing_secs < 0:
        parser.error("the numbers of agents, seconds, rounds and nodes must be positive")
    if options.hold is not None and options.nodes > 1:
        parser.error("--hold supports only one node")
    if options.hold is not None and options.hold < HOLD_SAMPLES:
        parser.error(f"--hold must be at least {HOLD_SAMPLES}")
    return options


def main() -> None:
    options = parse_options()
    options.work.mkdir(parents=True, exist_ok=True)
    tempfile.tempdir = str(options.work.resolve())
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    if options.hold:
        print(f"Seed {options.seed}.", flush=True)
        with start(options.program, options, options.seed, *endurance.RETENTION_FLAGS) as (fleet, deployment):
            is_steady = asyncio.run(hold(fleet, deployment.nodes[0].process.pid, options.agents, options.hold))
        sys.exit(0 if is_steady else 1)
    if options.sizing:
        compare_sizing(options)
        return
    comparison = Comparison("Capacity ÷ baseline", "agents", [], [], "≥ 2")
    for seed in range(options.seed, options.seed + options.rounds):
        comparison.measured.append(measure(options.program, options.agents, options, seed))
        if options.baseline:
            comparison.reference.append(measure(options.baseline, options.baseline_agents, options, seed))
    if options.baseline:
        print(f"\n{report.TABLE_HEAD}\n{report.table_row(comparison)}")


if __name__ == "__main__":
    main()
