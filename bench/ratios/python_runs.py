#!/usr/bin/env python3
"""Measures Python runs beside JavaScript runs, native CPython, Pyodide in Node.js, a Jupyter kernel and Monty."""

import argparse
import contextlib
import importlib
import os
import statistics
import subprocess
import sys
import time
import tomllib
from pathlib import Path

import footprint
import peers
from harness import Client, ratios
from python_systems import PYODIDE_RUNNER, Sample, System, long_lived, on_node, process_per_run

from tests.harness.python_runtime import runtime_directory
from tests.harness.testbed import Node

HERE = Path(__file__).parent
SCRIPTS: dict[str, dict[str, str]] = tomllib.loads((HERE / "python_scripts.toml").read_text())
PANDAS = "pandas, 1,000 rows"
SMALLEST = "1 + 2"
SMALL_RUNS = 150
WARM_SESSIONS = 6

STATELESS = "Stateless run"
SESSION = "Session run"
NEW_CPYTHON = "New CPython process"
PYODIDE = "Pyodide in Node.js"
MONTY = "Monty"

Row = tuple[str, ...]
# For each system, one sample per round.
Rounds = dict[str, list[Sample]]


def print_table(title: str, header: Row, rows: list[Row]) -> None:
    lines = ["| " + " | ".join(row) + " |" for row in (header, ("---",) * len(header), *rows)]
    print(f"## {title}\n", *lines, "", sep="\n", flush=True)


def cpu_ms(samples: list[Sample], part: str = "total_ms") -> float:
    return float(statistics.median(getattr(sample.cpu, part) for sample in samples))


def wall_ms(samples: list[Sample]) -> float:
    return statistics.median(sample.wall_ms for sample in samples)


def install_references() -> tuple[Path, Path]:
    """Returns the tests' directory with `python` and `node`, and a Python that also has Jupyter and Monty."""
    native: Path = importlib.import_module("tests.product.python.references").native_programs()
    python = peers.TOOLS / "jupyter/bin/python"
    if not python.exists():
        subprocess.run([native / "python", "-m", "venv", "--system-site-packages", "--without-pip", python.parents[1]], check=True)
    options = ["--quiet", "--no-compile", "--disable-pip-version-check"]
    subprocess.run([python, "-m", "pip", "install", *options, "ipykernel", "pydantic-monty"], check=True)
    return native, python


def small_runs(node: Node, rounds: int) -> list[Row]:
    """Increments a counter in a session of each language."""
    sessions = {language: on_node(node, language, session=language) for language in ("python", "javascript")}
    samples: Rounds = {language: [] for language in sessions}
    for session in sessions.values():
        session.run("n = 0")
        session.measure("n += 1; n", SMALL_RUNS)
    for index in range(rounds):
        for language, session in sessions.items():
            samples[language].append(session.measure("n += 1; n", SMALL_RUNS))
            assert samples[language][-1].result == (index + 2) * SMALL_RUNS
    delta_kb = {}
    rows = []
    for language, values in samples.items():
        commits = Client(node.address).call(f"/api/sessions/{language}/log?limit=100")["commits"]
        delta_kb[language] = statistics.mean(commit["delta_bytes"] for commit in commits) / 1000
        figures = (cpu_ms(values, "node_ms"), cpu_ms(values, "workers_ms"), wall_ms(values), delta_kb[language])
        rows.append((language, *(f"{figure:.2f}" for figure in figures)))
    print_table("A small session run", ("Language", "Node CPU, ms", "Worker CPU, ms", "Wall time, ms", "Delta, KB"), rows)
    total, workers = (cpu_ms(samples["python"], part) / cpu_ms(samples["javascript"], part) for part in ("total_ms", "workers_ms"))
    return [
        ("CPU of a small session run, against JavaScript", f"{total:.1f} (workers alone: {workers:.1f})", "at most 4"),
        ("A small run's delta", f"{delta_kb['python']:.1f} KB", "at most 8 KB"),
    ]


def against_baseline(nodes: dict[str, Node], rounds: int) -> None:
    """Each round has new sessions, because two processes of one binary can differ for as long as they run."""
    rows = []
    for kind, (code, runs) in {SESSION: ("n += 1; n", SMALL_RUNS), STATELESS: (SMALLEST, 50)}.items():
        samples: Rounds = {build: [] for build in nodes}
        for index in range(rounds):
            for build in sorted(nodes, reverse=index % 2 == 1):
                system = on_node(nodes[build], **({"session": f"round-{index}"} if kind == SESSION else {}))
                system.run("n = 0")
                system.measure(code, runs)
                samples[build].append(system.measure(code, runs))
        for label, part in ("workers", "workers_ms"), ("node and workers", "total_ms"):
            current, baseline = ([getattr(sample.cpu, part) for sample in samples[build]] for build in ("current", "baseline"))
            quotients = ratios(current, baseline)
            medians = (f"{statistics.median(values):.2f}" for values in (current, baseline, quotients))
            rows.append((f"{kind}, {label}", *medians, f"{min(quotients):.2f} to {max(quotients):.2f}"))
    print_table("CPU time of a small run", ("Measure", "Current, ms", "Baseline, ms", "Ratio", "Range"), rows)


def session_memory(node: Node) -> list[Row]:
    """Opens sessions that use pandas, and forks them. The first one, which may load the shared heap, is not counted."""

    def memory_mb() -> float:
        # Idle sessions may still remap their heaps.
        time.sleep(1)
        pid = node.process.pid
        page_tables_mib = footprint.total_memory_mib(pid) - footprint.pss_mib(pid)
        return (footprint.unreclaimable_mib(pid) + page_tables_mib) * footprint.MIB / 1e6

    def open_session(index: int) -> None:
        session = on_node(node, session=f"warm-{index}")
        session.measure(SCRIPTS["packages"][PANDAS], 3)
        session.measure(SMALLEST, 10)

    open_session(WARM_SESSIONS)
    before_mb = memory_mb()
    before_processes = len(footprint.processes(node.process.pid))
    for index in range(WARM_SESSIONS):
        open_session(index)
    added_mb = memory_mb() - before_mb
    assert len(footprint.processes(node.process.pid)) >= before_processes + 2 * WARM_SESSIONS, "the sessions did not stay warm"
    print(f"{WARM_SESSIONS} sessions added {added_mb:.0f} MB", file=sys.stderr)
    forks = []
    for index in range(WARM_SESSIONS):
        Client(node.address).call("/api/sessions", {"name": f"fork-{index}", "from": f"warm-{index}"})
        forks.append(on_node(node, session=f"fork-{index}").measure(SMALLEST))
    forks_mb = memory_mb() - before_mb - added_mb
    return [
        ("Memory of a further warm session with pandas", f"{added_mb / WARM_SESSIONS:.1f} MB", "at most 25 MB"),
        ("First run in a fork of such a session", f"{wall_ms(forks):.0f} ms, {forks_mb / WARM_SESSIONS:.1f} MB", ""),
    ]


def compare(name: str, code: str, systems: dict[str, System], rounds: int) -> Rounds:
    """Alternates between the systems, after one round that is not timed."""
    samples: Rounds = {label: [] for label in systems}
    expected = systems[NEW_CPYTHON].run(code)
    for system in systems.values():
        system.run(code)
    for _ in range(rounds):
        for label, system in systems.items():
            # The CPU time of workers that have ended has a resolution of 10 ms.
            runs = 1 if label == NEW_CPYTHON else {SMALLEST: 50, PANDAS: 10}.get(name, 1)
            sample = system.measure(code, runs)
            assert sample.result == expected, (name, label, sample.result, expected)
            samples[label].append(sample)
    print(name, {label: round(cpu_ms(values), 1) for label, values in samples.items()}, file=sys.stderr)
    return samples


def scripts(node: Node, native: Path, python: Path, rounds: int) -> list[Row]:
    with contextlib.ExitStack() as stack:
        systems = {
            STATELESS: on_node(node),
            SESSION: on_node(node, session="scripts"),
            NEW_CPYTHON: process_per_run(native / "python"),
            "Running CPython": stack.enter_context(long_lived(native / "python", HERE / "cpython_runner.py")),
            "Jupyter kernel": stack.enter_context(long_lived(python, HERE / "cpython_runner.py", "--jupyter")),
            MONTY: stack.enter_context(long_lived(python, HERE / "monty_runner.py", "1000000")),
            PYODIDE: stack.enter_context(long_lived(native / "node", "--input-type=module", "-e", PYODIDE_RUNNER, runtime_directory())),
        }
        with_packages = {label: system for label, system in systems.items() if label not in (MONTY, PYODIDE)}
        results = {name: compare(name, code, systems, rounds) for name, code in ({SMALLEST: SMALLEST} | SCRIPTS["pure"]).items()}
        results |= {name: compare(name, code, with_packages, rounds) for name, code in SCRIPTS["packages"].items()}
    rows = [
        (name, *(f"{cpu_ms(result[label]):.1f} / {wall_ms(result[label]):.1f}" if label in result else "" for label in systems))
        for name, result in results.items()
    ]
    print_table("CPU time / wall time, in ms", ("Script", *systems), rows)

    def against_pyodide(label: str) -> float:
        pure = (results[name] for name in SCRIPTS["pure"])
        return statistics.geometric_mean(cpu_ms(result[label], "workers_ms") / cpu_ms(result[PYODIDE]) for result in pure)

    speedup = cpu_ms(results[PANDAS][NEW_CPYTHON]) / cpu_ms(results[PANDAS][STATELESS])
    return [
        ("Speed of a stateless run with pandas, against a new CPython process", f"{speedup:.1f}", "at least 20"),
        (
            "Worker CPU for pure Python, against Pyodide in Node.js",
            f"{against_pyodide(SESSION):.2f} (stateless: {against_pyodide(STATELESS):.2f})",
            "at most 1.15",
        ),
    ]


def python_node(program: str) -> Node:
    node = Node(program, "--python", "--config=config.toml")
    (node.directory / "config.toml").write_text(f'[python]\nruntime = "{runtime_directory()}"\n')
    return node


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the mcp-v8 binary")
    parser.add_argument("--baseline", help="an older binary; compares only the small runs of the two, in five times as many rounds")
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    if arguments.baseline:
        with python_node(arguments.program) as current, python_node(arguments.baseline) as baseline:
            against_baseline({"current": current, "baseline": baseline}, 5 * arguments.rounds)
        return
    # Native imports must use cached bytecode, and idle BLAS threads must not add CPU time.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    os.environ["OPENBLAS_NUM_THREADS"] = "1"
    native, python = install_references()
    with python_node(arguments.program) as node:
        setup = on_node(node).measure(SMALLEST)
        print(f"The template took {setup.wall_ms / 1000:.0f} s, and {setup.cpu.total_ms / 1000:.0f} s of CPU time.\n", flush=True)
        goals = [*small_runs(node, arguments.rounds), *session_memory(node), *scripts(node, native, python, arguments.rounds)]
    print_table("Goals", ("Measure", "Result", "Goal"), goals)
    print(f"Load average: {os.getloadavg()[0]:.1f} on {os.cpu_count()} CPUs.")


if __name__ == "__main__":
    main()
