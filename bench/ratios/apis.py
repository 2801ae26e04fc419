#!/usr/bin/env python3
"""Compares the time of common web and Node.js APIs with Node.js, cold and warm, and fails if a result differs.

Every measurement has a new process. Cold is the mean of the first 200 calls (3 for large data), including imports and setup.
Warm is the median of the batches that follow a warm-up. NODE names a Node.js to use instead of the newest from conda-forge.
"""

import argparse
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import peers
from api_cases import CASES, DATA, SETUP
from harness import Client, Comparison, Harness, Json

PHASES = ("cold", "warm")
RATIO_GOAL = 2
SCRIPT = """(async () => {
  %(data)s
  let started = performance.now(), i = 0, last;
  %(setup)s
  // The sandbox's clock ticks every 0.1 ms. A shorter time counts as one tick, because a ratio of 0 has no geometric mean.
  const elapsed = () => performance.now() - started || 0.1;
  const batch = async (calls) => { for (const end = i + calls; i < end; i++) last = %(expression)s; };
  await batch(%(cold_calls)d);
  const cold = elapsed() / i, result = last, times = [];
  // Each batch takes about 2 ms. The first half of them is the warm-up.
  for (let calls = i; times.length < %(batches)d; ) {
    calls = Math.min(Math.ceil(2 / (times.at(-1) ?? cold)), 8 * calls);
    started = performance.now();
    await batch(calls);
    times.push(elapsed() / calls);
  }
  const warm = times.slice(times.length >> 1).sort((a, b) => a - b)[times.length >> 2];
  const isBinary = result instanceof ArrayBuffer || result instanceof Uint8Array;
  return { cold: cold * 1e3, warm: warm * 1e3, value: isBinary ? Buffer.from(result).toString('hex') : JSON.stringify([result]) };
})()"""


def script(expression: str, batches: int) -> str:
    used = set(re.findall(r"\w+", expression))
    for name, value in reversed((DATA | SETUP).items()):
        if name in used:
            used.update(re.findall(r"\w+", value))
    data, setup = ("".join(f"const {name} = {value};" for name, value in table.items() if name in used) for table in (DATA, SETUP))
    cold_calls = 3 if any(re.match(r"big[A-Z\d]", name) for name in used) else 200
    return SCRIPT % {"data": data, "setup": setup, "expression": expression, "cold_calls": cold_calls, "batches": batches}


def run_in_nodejs(code: str, directory: Path) -> Json:
    program = os.environ.get("NODE") or peers.conda_program("nodejs", "node")
    source, report = directory / "case.cjs", directory / "report.json"
    source.write_text(f"{code}.then((report) => require('fs').writeFileSync('{report.name}', JSON.stringify(report)))")
    variables = {"PATH": os.environ["PATH"], "TZ": "UTC", "LANG": "en_US.UTF-8"}
    subprocess.run([program, "--no-warnings", source], cwd=directory, env=variables, stdout=subprocess.DEVNULL, check=True)
    return json.loads(report.read_text())


def measure(harness: Harness, pattern: str = "", batches: int = 40) -> Iterator[tuple[str, dict[str, Comparison]]]:
    """Yields the name of each matching case, with a comparison for each phase."""
    with harness.node("current") as address:
        for group, lines in CASES.items():
            for expression in map(str.strip, lines.strip().splitlines()):
                name = f"{group}: {expression}"
                if not re.search(pattern, name):
                    continue
                code, ours, theirs = script(expression, batches), [], []
                for _ in range(harness.rounds):
                    ours.append(Client(address).run(code)["result"])
                    theirs.append(run_in_nodejs(code, harness.work))
                    if ours[-1]["value"] != theirs[-1]["value"]:
                        sys.exit(f"{name} returned {ours[-1]['value']:.200}, but {theirs[-1]['value']:.200} in Node.js")
                yield name, {phase: Comparison(name, "µs", [r[phase] for r in ours], [r[phase] for r in theirs]) for phase in PHASES}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, help="the mcp-v8 binary")
    parser.add_argument("pattern", nargs="?", default="", help=f"a regular expression for `GROUP: CODE`; groups: {', '.join(CASES)}")
    parser.add_argument("--rounds", type=int, default=3, help="the number of alternating rounds, of which the fastest counts")
    parser.add_argument("--batches", type=int, default=40, help="the number of batches of 2 ms after the cold calls")
    options = parser.parse_args()
    if options.rounds < 1 or options.batches < 1:
        parser.error("--rounds and --batches must be positive")
    ratios: dict[str, list[float]] = {phase: [] for phase in PHASES}
    print("| Cold, µs | ÷ Node.js | Warm, µs | ÷ Node.js | Call |\n|--:|--:|--:|--:|---|")
    with tempfile.TemporaryDirectory() as directory:
        harness = Harness({"current": str(options.program.resolve())}, "", Path(directory), options.rounds, 0)
        for name, comparisons in measure(harness, options.pattern, options.batches):
            for phase, comparison in comparisons.items():
                ratios[phase].append(min(comparison.measured) / min(comparison.reference))
                print(f"| {min(comparison.measured):8.2f} | {ratios[phase][-1]:5.1f} ", end="")
            print(f"| `{name}` |", flush=True)
    if not ratios["cold"]:
        parser.error(f"no case matches {options.pattern}")
    for phase, values in ratios.items():
        summary = f"geometric mean {statistics.geometric_mean(values):.2f}, maximum {max(values):.1f}"
        print(f"\n{phase.title()}: {summary}, {sum(value > RATIO_GOAL for value in values)} of {len(values)} above {RATIO_GOAL}.")


if __name__ == "__main__":
    main()
