#!/usr/bin/env python3
"""Compares the CPU time of small requests with that of other builds.

Each request goes to a node of every build in turn, so a busy machine affects all alike. The time covers the nodes and
their workers. Every round starts new nodes, because two processes of one binary can differ for as long as they run.
"""

import argparse
import contextlib
import http.client
import json
import random
import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from footprint import cpu_time
from harness import Json

from tests.harness.testbed import Cluster, Node

TIMEOUT_SECS = 120
STEPS = 20
# A program takes a step only before a wait of at least `--task-park-ms`.
FLAGS = ("--allow-commands", "--task-park-ms=1")
ROWS = json.dumps([{"id": number, "name": f"row {number}", "price": number / 7} for number in range(20_000)])


class Deployment:
    """The nodes of one build, and a connection to the first."""

    def __init__(self, stack: contextlib.ExitStack, program: Path, size: int) -> None:
        self.nodes = stack.enter_context(Cluster(program, size=size)).nodes if size > 1 else [stack.enter_context(Node(program, *FLAGS))]
        self.turn = 0
        self.connections = [
            stack.enter_context(contextlib.closing(http.client.HTTPConnection(node.address, timeout=TIMEOUT_SECS))) for node in self.nodes
        ]

    def call(self, method: str, path: str, body: str | None = None) -> Json:
        """Uses the nodes in turn, so that it does not matter which is the leader."""
        self.turn += 1
        connection = self.connections[self.turn % len(self.connections)]
        connection.request(method, path, body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        text = response.read()
        assert response.status < 300, text
        return json.loads(text)

    def run(self, body: str) -> None:
        reply = self.call("POST", "/api/exec", body)
        assert reply["status"] == "completed", reply

    def task(self, code: str) -> None:
        task_id = self.call("POST", "/api/tasks", json.dumps({"code": code}))["task_id"]
        task = self.call("GET", f"/api/tasks/{task_id}?wait=60")
        assert task["status"] == "succeeded", task

    def cpu_ms(self) -> float:
        return sum(cpu_time(node.process.pid).total_ms for node in self.nodes)


@dataclass
class Case:
    name: str
    # The requests of a round.
    count: int
    send: Callable[[Deployment], object]
    size: int = 1


CASES = {
    "stateless": Case("A stateless run", 600, lambda nodes: nodes.run('{"code": "1 + 2"}')),
    "session": Case("A run in a session", 400, lambda nodes: nodes.run('{"session": "s", "code": "n = (globalThis.n ?? 0) + 1"}')),
    "command": Case("A shell command", 100, lambda nodes: nodes.run('{"session": "c", "language": "bash", "code": "true"}')),
    "input": Case("A run with an input of 1 MB", 40, lambda nodes: nodes.run(f'{{"code": "input.length", "input": {ROWS}}}')),
    "task": Case("A task", 200, lambda nodes: nodes.task("1 + 2")),
    "steps": Case(f"A task of {STEPS} steps", 12, lambda nodes: nodes.task(f"for (let n = 0; n < {STEPS}; n++) await sleep(5)")),
    "write": Case("A Raft write on three nodes", 900, lambda nodes: nodes.call("PUT", "/api/tags/t", '{"value": 1}'), size=3),
}


def measure(case: Case, deployments: Sequence[Deployment]) -> list[float]:
    """Returns each build's milliseconds for a request, after a warm-up."""

    def send(count: int) -> None:
        for _ in range(count):
            for deployment in random.sample(deployments, len(deployments)):
                case.send(deployment)

    send(case.count // 4)
    before = [deployment.cpu_ms() for deployment in deployments]
    send(case.count)
    return [(deployment.cpu_ms() - start) / case.count for deployment, start in zip(deployments, before, strict=True)]


def one_round(cases: Sequence[Case], programs: Sequence[Path]) -> dict[str, list[float]]:
    times: dict[str, list[float]] = {}
    for size in sorted({case.size for case in cases}):
        with contextlib.ExitStack() as stack:
            started = {program: Deployment(stack, program, size) for program in random.sample(programs, len(programs))}
            deployments = [started[program] for program in programs]
            times |= {case.name: measure(case, deployments) for case in cases if case.size == size}
    return times


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path)
    parser.add_argument("baselines", type=Path, nargs="+")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--case", action="append", choices=CASES, help="measure only this case; can be repeated")
    options = parser.parse_args()
    cases = [CASES[name] for name in options.case or CASES]
    programs = [program.resolve() for program in (options.program, *options.baselines)]
    rounds = [one_round(cases, programs) for _ in range(options.rounds)]
    print("| Request | CPU time |", *(f"Relative to {baseline} |" for baseline in options.baselines))
    print("|---|" + "---:|" * len(programs))
    for case in cases:
        samples = [times[case.name] for times in rounds]
        columns = [[sample[0] / sample[index] for sample in samples] for index in range(1, len(programs))]
        cells = (f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) |" for ratios in columns)
        print(f"| {case.name} | {statistics.median(sample[0] for sample in samples):.2f} ms |", *cells)


if __name__ == "__main__":
    main()
