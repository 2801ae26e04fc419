"""The systems that bench/python compares. Each runs code, and reports the CPU time of all its processes."""

import ast
import contextlib
import json
import resource
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import footprint
from footprint import CpuTime
from harness import Client, Json

from tests.harness.testbed import Node

# The protocol is that of monty_runner.py.
PYODIDE_RUNNER = """
import { createInterface } from "node:readline";
const { loadPyodide } = await import(`${process.argv[1]}/pyodide.mjs`);
const pyodide = await loadPyodide();
for await (const line of createInterface({ input: process.stdin })) {
  const started = performance.now();
  const result = pyodide.runPython(JSON.parse(line));
  console.log(JSON.stringify([performance.now() - started, result]));
}
"""
# After its response, a node still ends one process and prepares the next.
SETTLING_SECS = 0.05


@dataclass
class Sample:
    """The mean CPU time and the median wall time of several runs, and the last result."""

    cpu: CpuTime
    wall_ms: float
    result: Json


@dataclass
class System:
    run: Callable[[str], Json]
    cpu_time: Callable[[], CpuTime]

    def measure(self, code: str, runs: int = 1) -> Sample:
        before = self.cpu_time()
        times_ms = []
        for _ in range(runs):
            started = time.perf_counter()
            result = self.run(code)
            times_ms.append((time.perf_counter() - started) * 1000)
        time.sleep(SETTLING_SECS)
        return Sample((self.cpu_time() - before) / runs, statistics.median(times_ms), result)


def on_node(node: Node, language: str = "python", **fields: str) -> System:
    client = Client(node.address)

    def cpu_time() -> CpuTime:
        # The node would close a connection that is idle between two measurements.
        client.close()
        return footprint.cpu_time(node.process.pid)

    return System(lambda code: client.run(code, language=language, **fields).get("result"), cpu_time)


@contextlib.contextmanager
def long_lived(*command: str | Path) -> Iterator[System]:
    """A runner process that executes all code."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def run(code: str) -> Json:
            print(json.dumps(code), file=process.stdin, flush=True)
            return json.loads(next(iter(process.stdout or []), "") or sys.exit(f"{command} failed to run {code}"))[1]

        run("0")
        yield System(run, lambda: CpuTime(0, sum(map(footprint.process_cpu_ms, footprint.processes(process.pid)))))


def process_per_run(python: Path) -> System:
    """A new CPython process for each run."""

    def run(code: str) -> Json:
        statements, _, expression = code.rpartition("\n")
        return ast.literal_eval(subprocess.check_output([python, "-c", f"{statements}\nprint(repr({expression}))"], text=True))

    def cpu_time() -> CpuTime:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return CpuTime(0, (usage.ru_utime + usage.ru_stime) * 1000)

    return System(run, cpu_time)
