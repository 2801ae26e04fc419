#!/usr/bin/env python3
"""Measures the headline ratios, prints them as a Markdown table, and draws a chart.

MCP_V8 and LOAD name binaries to use instead of building them. BASELINE names an older binary to measure in the same rounds.
Data is created in WORK (default: target). Needs micromamba, Node.js and npm.
SCRIPTS is a regular expression that selects realistic scripts by name.
"""

import argparse
import os
import subprocess
import tempfile
from pathlib import Path

import compute
import idle_costs
import programs
import realistic
import regression
import report
import small_runs
import startup
import templates
from harness import ROOT, TARGET, Harness

ROUNDS = 5
SECONDS = 1
PARTS = {
    "scripts": realistic.beside_workerd,
    "monty": realistic.beside_monty,
    "stateless": small_runs.stateless,
    "templates": templates.data,
    "zod": templates.zod,
    "programs": programs.temporal,
    "polls": programs.long_polls,
    "growth": small_runs.growth,
    "matrices": compute.matrices,
    "launch": startup.launch,
    "idle": startup.idle_memory,
    "heaps": startup.reused_heap,
    "waiting": idle_costs.waiting_runs,
    "warm": idle_costs.warm_sessions,
    "turns": idle_costs.sessions_in_turn,
    "tool-call": idle_costs.tool_call,
    "const": idle_costs.long_history,
    "regression": regression.small_runs,
    "stored": realistic.stored_bytes,
}


def binary(variable: str, package: str) -> str:
    if path := os.environ.get(variable):
        return str(Path(path).resolve())
    subprocess.run(["cargo", "build", "--quiet", "--locked", "--release", "--package", package], cwd=ROOT, check=True)
    return str(TARGET / "release" / package)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)} (default: all)")
    parser.add_argument("--rounds", type=int, help=f"the number of alternating rounds (default: {ROUNDS}; regression: {regression.ROUNDS})")
    parser.add_argument("--seconds", type=float, help=f"the time for one rate (default: {SECONDS}; regression: {regression.SECONDS})")
    parser.add_argument("--chart", type=Path, default=TARGET / "ratios.svg", help="where to write the chart")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"unknown part {', '.join(unknown)}; choose from {', '.join(PARTS)}")
    if any(value is not None and value <= 0 for value in (options.rounds, options.seconds)):
        parser.error("--rounds and --seconds must be positive")
    builds, load = {"current": binary("MCP_V8", "mcp-v8")}, binary("LOAD", "mcp-v8-load")
    if baseline := os.environ.get("BASELINE"):
        builds["baseline"] = str(Path(baseline).resolve())
    work = Path(os.environ.get("WORK") or TARGET).resolve()
    work.mkdir(parents=True, exist_ok=True)
    print(f"{os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}.\n\n{report.TABLE_HEAD}")
    rows = []
    with tempfile.TemporaryDirectory(dir=work) as directory:
        for part in options.parts or PARTS:
            rounds, seconds = (regression.ROUNDS, regression.SECONDS) if part == "regression" else (ROUNDS, SECONDS)
            for row in PARTS[part](Harness(builds, load, Path(directory), options.rounds or rounds, options.seconds or seconds)):
                print(report.table_row(row), flush=True)
                rows.append(row)
    if headlines := [row for row in rows if row.headline]:
        options.chart.write_text(report.chart(headlines))


if __name__ == "__main__":
    main()
