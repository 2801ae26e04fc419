#!/usr/bin/env python3
"""Compares the CPU time of Dify's steps with that of a new CPython process, which Dify's own sandbox starts for each.

Fails if the pandas step takes more than a tenth of the native time.
"""

import argparse
import base64
import importlib
import json
import os
import resource
import statistics
import subprocess
import sys
from pathlib import Path

import footprint
from footprint import CpuTime
from harness import Client, Json
from python_runs import print_table, python_node
from python_systems import System

from tests.harness.testbed import Node

PANDAS = "pandas, 1,000 rows"
PANDAS_RATIO_MAX = 0.1
STEPS = {
    "Plain Python": "def main(rows): return {'total': sum(row['amount'] for row in rows)}",
    PANDAS: "import pandas as pd\ndef main(rows): return pd.DataFrame(rows).groupby('region').amount.sum().to_dict()",
}
ROWS = [{"region": f"region {number % 7}", "amount": number} for number in range(1000)]
STEPS_PER_ROUND = 10


def program(step: str) -> str:
    """Like Dify, it embeds the input in base64 and prints the result."""
    encoded = base64.b64encode(json.dumps(ROWS).encode()).decode()
    return f"{step}\nimport base64, json\nprint(json.dumps(main(json.loads(base64.b64decode('{encoded}')))))"


def on_node(node: Node) -> System:
    client = Client(node.address)

    def run(code: str) -> Json:
        data = client.call("/dify/v1/sandbox/run", {"language": "python3", "code": code, "enable_network": True})["data"]
        assert data["exit_code"] == 0, data
        return data["stdout"]

    def cpu_time() -> CpuTime:
        # The node would close a connection that is idle between two measurements.
        client.close()
        return footprint.cpu_time(node.process.pid)

    return System(run, cpu_time)


def native(python: Path) -> System:
    def cpu_time() -> CpuTime:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return CpuTime(0, (usage.ru_utime + usage.ru_stime) * 1000)

    return System(lambda code: subprocess.check_output([python, "-"], input=code, text=True), cpu_time)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the mcp-v8 binary")
    parser.add_argument("--rounds", type=int, default=7)
    arguments = parser.parse_args()
    # Native imports must use cached bytecode, and idle BLAS threads must not add CPU time.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    os.environ["OPENBLAS_NUM_THREADS"] = "1"
    reference = native(importlib.import_module("tests.product.python.references").native_programs() / "python")
    rows: list[tuple[str, ...]] = []
    ratios = {}
    with python_node(arguments.program) as node:
        systems = on_node(node), reference
        for name, step in STEPS.items():
            code = program(step)
            assert len({system.run(code) for system in systems}) == 1, f"the results of {name} differ"
            rounds = [[system.measure(code, STEPS_PER_ROUND).cpu.total_ms for system in systems] for _ in range(arguments.rounds)]
            ratios[name] = statistics.median(ours / theirs for ours, theirs in rounds)
            rows.append((name, *(f"{statistics.median(times):.1f}" for times in zip(*rounds, strict=True)), f"{ratios[name]:.3f}"))
    print_table("CPU time of a step, in ms", ("Step", "mcp-v8", "New CPython process", "Ratio"), rows)
    print(f"Load average: {os.getloadavg()[0]:.1f} on {os.cpu_count()} CPUs.")
    if ratios[PANDAS] > PANDAS_RATIO_MAX:
        sys.exit(f"the pandas step takes {ratios[PANDAS]:.3f} of the native CPU time, but the goal is at most {PANDAS_RATIO_MAX}")


if __name__ == "__main__":
    main()
