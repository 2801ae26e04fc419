#!/usr/bin/env python3
"""Measures where a user waits for Python, beside a native Jupyter kernel and, with --baseline, an older build."""

import argparse
import contextlib
import http.client
import importlib
import itertools
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import date, timedelta
from functools import cached_property
from pathlib import Path

import footprint
from harness import Client, Json, Samples, ratios
from python_runs import print_table
from python_systems import System, on_node
from report import with_range

from tests.harness.index_fixture import index_fixture
from tests.harness.python_runtime import RuntimeServer
from tests.harness.testbed import Node

HERE = Path(__file__).parent
CELLS: dict[str, list[str]] = tomllib.loads((HERE / "python_waits.toml").read_text())
# The versions in the tests' index, beyond those of the tests' native kernel.
NATIVE_PACKAGES = ("python-docx==1.2.0", "python-pptx==1.0.2", "reportlab==4.5.1", "plotly==7.3.0")
PROGRAM, BASELINE, KERNEL = "Program", "Baseline", "Jupyter kernel"
SALES_ROWS = 100_000
MATRIX = "import numpy as np\nm = np.random.default_rng(2).random((500, 500))\n0"
PRODUCT = "round((m @ m)[7, 9])"
# The CPU time of workers that have ended has a resolution of 10 ms, so short runs are repeated.
PRODUCT_SESSIONS = 4
LATER_PRODUCTS = 10
SMALL_RUNS = 200
IDLE_SECS = 8
# A node is at rest once it has used less than this share of a core for a whole window.
RESTING_SHARE = 0.04
DEFERRED_WORK_WINDOW_SECS = 0.3
BACKGROUND_BUILD_WINDOW_SECS = 4
REST_TIMEOUT_SECS = 900

# One value for each system that a row applies to.
Round = dict[str, float]


@dataclass
class Row:
    name: str
    unit: str
    goal: str
    rounds: list[Round]

    def samples(self, system: str) -> Samples:
        return [values[system] for values in self.rounds if system in values]

    def cells(self) -> tuple[str, ...]:
        relative = (ratios(self.samples(PROGRAM), self.samples(system)) for system in (BASELINE, KERNEL))
        absolute = map(self.samples, (PROGRAM, BASELINE, KERNEL))
        return f"{self.name}, {self.unit}", self.goal, *map(with_range, (*relative, *absolute))


def cpu_ms(node: Node) -> float:
    return footprint.cpu_time(node.process.pid).total_ms


def has_runnable_worker(node: Node) -> bool:
    """On a busy machine, a background run may get no CPU time for a while."""
    for pid in footprint.processes(node.process.pid)[1:]:
        with footprint.IGNORE_VANISHED:
            if Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "R":
                return True
    return False


def wait_for_rest(node: Node, window_secs: float = DEFERRED_WORK_WINDOW_SECS) -> None:
    deadline = time.monotonic() + REST_TIMEOUT_SECS
    while time.monotonic() < deadline:
        before_ms = cpu_ms(node)
        time.sleep(window_secs)
        # One tick of an ended worker's time may be counted late.
        if cpu_ms(node) - before_ms < 10 + RESTING_SHARE * window_secs * 1000 and not has_runnable_worker(node):
            return
    sys.exit(f"{node.name} did not come to rest")


def cost_ms(node: Node, cells: list[str], results: list[Json] | None = None, language: str = "python", **fields: str) -> float:
    """Runs the cells, and returns the CPU time, including the work that follows the responses."""
    system = on_node(node, language, **fields)
    before_ms = system.cpu_time().total_ms
    outcomes = [system.run(code) for code in cells]
    wait_for_rest(node)
    assert results is None or outcomes == results, (node.name, outcomes, results)
    return system.cpu_time().total_ms - before_ms


def sales_csv() -> bytes:
    generator = random.Random(1)

    def line() -> str:
        day = date(2025, 1, 1) + timedelta(generator.randrange(365))
        amounts = f"{generator.randrange(1, 9)},{generator.lognormvariate(3, 0.6):.2f}"
        return f"{day},shop {generator.randrange(40)},{generator.randrange(9000)},{amounts},{generator.random() < 0.1}\n"

    return ("day,shop,customer,units,price,returned\n" + "".join(line() for _ in range(SALES_ROWS))).encode()


class Benchmark(contextlib.ExitStack):
    """Each public method measures one part of the table. The systems alternate within each round."""

    def __init__(self, programs: dict[str, str], rounds: int) -> None:
        super().__init__()
        self.programs = programs
        self.rounds = rounds
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        self.source = self.enter_context(RuntimeServer())
        self.source.add_to_index(index_fixture())
        self.config = self.directory / "config.toml"
        self.config.write_text(f'npm-registry = "{self.source.registry_url}"\n{self.source.python_table()}')
        self.sales = sales_csv()
        (self.directory / "sales.csv").write_bytes(self.sales)
        self.session_names = (f"s{index}" for index in itertools.count())

    def _python_node(self, build: str, *flags: str) -> Node:
        """A node with a new data directory. Those of one build share a home directory, as one user's nodes do."""
        home = self.directory / build
        home.mkdir(mode=0o700, exist_ok=True)
        return Node(self.programs[build], "--python", f"--config={self.config}", *flags, name=build, environment={"HOME": str(home)})

    @cached_property
    def _nodes(self) -> dict[str, Node]:
        nodes = {build: self.enter_context(self._python_node(build)) for build in self.programs}
        for build, node in nodes.items():
            on_node(node).run("1")
            print(f"{build}: the very first result took {cpu_ms(node) / 1000:.1f} s", file=sys.stderr)
        for node in nodes.values():
            wait_for_rest(node, BACKGROUND_BUILD_WINDOW_SECS)
        return nodes

    @cached_property
    def _native_python(self) -> Path:
        jupyter = importlib.import_module("tests.product.python.jupyter")
        python: Path = jupyter.native_python((*jupyter.ANALYSIS_PACKAGES, *NATIVE_PACKAGES))
        return python

    @contextlib.contextmanager
    def _kernel(self) -> Iterator[System]:
        """A new kernel. Its CPU time includes its start, but not its client."""
        # Imports must use cached bytecode, and idle BLAS threads must not add CPU time.
        threads = {"OPENBLAS_NUM_THREADS": "1", "OMP_NUM_THREADS": "1"}
        environment = {"HOME": str(self.directory), "PATH": f"{self._native_python.parent}:/usr/bin:/bin", "MPLBACKEND": "Agg", **threads}
        command = self._native_python, "-P", HERE / "cpython_runner.py", "--jupyter"
        pipe = subprocess.PIPE
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, cwd=self.directory, env=environment) as client:

            def run(code: str) -> Json:
                print(json.dumps(code), file=client.stdin, flush=True)
                return json.loads(next(iter(client.stdout or []), "") or sys.exit(f"the kernel failed to run {code}"))[1]

            yield System(run, lambda: footprint.CpuTime(0, sum(map(footprint.process_cpu_ms, footprint.processes(client.pid)[1:]))))

    def _in_new_kernel(self, cells: list[str]) -> tuple[float, list[Json]]:
        with self._kernel() as kernel:
            results = [kernel.run(code) for code in cells]
            return kernel.cpu_time().total_ms, results

    def _repeat(self, measure: Callable[[], list[Round]]) -> list[list[Round]]:
        """`measure` returns one round of several rows. The result has all rounds of each row."""
        return [list(rounds) for rounds in zip(*(measure() for _ in range(self.rounds)), strict=True)]

    def _after_first_session(self, subject: str, measure: Callable[[], list[Round]]) -> list[list[Round]]:
        """The first session makes a node download packages and build what it can reuse."""
        before_ms = {build: cpu_ms(node) for build, node in self._nodes.items()}
        measure()
        for build, node in self._nodes.items():
            wait_for_rest(node, BACKGROUND_BUILD_WINDOW_SECS)
            total_secs = (cpu_ms(node) - before_ms[build]) / 1000
            print(f"{build}: the first session of {subject} took {total_secs:.1f} s, with the background work", file=sys.stderr)
        return self._repeat(measure)

    def directories(self) -> list[Row]:
        def measure() -> list[Round]:
            times = {KERNEL: self._in_new_kernel(["1"])[0]}
            for build in self._nodes:
                with self._python_node(build) as node:
                    on_node(node).run("1")
                    times[build] = cpu_ms(node)
            return [times]

        self._in_new_kernel(["1"])
        return [Row("The first result in a second data directory", "ms", "0.25", *self._repeat(measure))]

    def stateless(self) -> list[Row]:
        cells = ["import pandas\npandas.__version__"]
        self._in_new_kernel(cells)
        with contextlib.ExitStack() as stack:
            nodes = {build: stack.enter_context(self._python_node(build, "--stateless")) for build in self._nodes}
            for node in nodes.values():
                cost_ms(node, cells)
                wait_for_rest(node, BACKGROUND_BUILD_WINDOW_SECS)

            def measure() -> list[Round]:
                kernel_ms, results = self._in_new_kernel(cells)
                return [{KERNEL: kernel_ms} | {build: cost_ms(node, cells, results) for build, node in nodes.items()}]

            return [Row("`import pandas` on a `--stateless` node", "ms", "0.25", *self._repeat(measure))]

    def imports(self) -> list[Row]:
        def measure() -> list[Round]:
            kernel_ms, results = self._in_new_kernel(CELLS["imports"])
            session = next(self.session_names)
            times = {build: cost_ms(node, CELLS["imports"], results, session=session) for build, node in self._nodes.items()}
            return [times | {KERNEL: kernel_ms}]

        return [Row("Importing other packages in a later session", "ms", "0.6", *self._after_first_session("imports", measure))]

    def _upload_sales(self, node: Node, session: str) -> None:
        with contextlib.closing(http.client.HTTPConnection(node.address)) as connection:
            connection.request("PUT", f"/api/sessions/{session}/files/sales.csv?template=python", self.sales)
            response = connection.getresponse()
            assert response.status < 300, response.read()
        wait_for_rest(node)

    def conversation(self) -> list[Row]:
        def measure() -> list[Round]:
            kernel_ms, results = self._in_new_kernel(CELLS["conversation"])
            session = next(self.session_names)
            times = {KERNEL: kernel_ms}
            stored_mib = {}
            for build, node in self._nodes.items():
                self._upload_sales(node, session)
                before_mib = footprint.disk_mib(node.data / "blobs")
                times[build] = cost_ms(node, CELLS["conversation"], results, session=session)
                stored_mib[build] = footprint.disk_mib(node.data / "blobs") - before_mib
            return [times, stored_mib]

        times, sizes = self._after_first_session("the conversation", measure)
        return [
            Row("A conversation with SciPy and scikit-learn, in a later session", "ms", "0.3, and 2 against Jupyter", times),
            Row("Its stored bytes", "MiB", "0.2", sizes),
        ]

    def products(self) -> list[Row]:
        def measure() -> list[Round]:
            with self._kernel() as kernel:
                kernel.run(MATRIX)
                sample = kernel.measure(PRODUCT)
                first = {KERNEL: sample.cpu.total_ms}
                later = {KERNEL: kernel.measure(PRODUCT, LATER_PRODUCTS).cpu.total_ms}
            for build, node in self._nodes.items():
                sessions = list(itertools.islice(self.session_names, PRODUCT_SESSIONS))
                for session in sessions:
                    cost_ms(node, [MATRIX], session=session)
                first[build] = statistics.mean(cost_ms(node, [PRODUCT], [sample.result], session=session) for session in sessions)
                later[build] = cost_ms(node, [PRODUCT] * LATER_PRODUCTS, session=sessions[0]) / LATER_PRODUCTS
            return [first, later]

        first, later = self._repeat(measure)
        return [Row("A session's first 500 by 500 product", "ms", "0.2", first), Row("Its later products", "ms", "0.4", later)]

    def small(self) -> list[Row]:
        cases = {
            "A small Python run in a session": ("python", {"session": "small-python"}),
            "A small Python run without a session": ("python", {}),
            "A small JavaScript run in a session": ("javascript", {"session": "small-javascript"}),
        }

        def measure() -> list[Round]:
            with self._kernel() as kernel:
                kernel.run("1 + 2")
                native = {KERNEL: kernel.measure("1 + 2", SMALL_RUNS).cpu.total_ms}
            cells = ["1 + 2"] * SMALL_RUNS
            return [
                {build: cost_ms(node, cells, None, language, **fields) / SMALL_RUNS for build, node in self._nodes.items()}
                | (native if language == "python" else {})
                for language, fields in cases.values()
            ]

        measure()
        return [Row(name, "ms", "1.1", rounds) for name, rounds in zip(cases, self._repeat(measure), strict=True)]

    def idle(self) -> list[Row]:
        with contextlib.ExitStack() as stack:
            nodes = {build: stack.enter_context(Node(program, name=build)) for build, program in self.programs.items()}
            for node in nodes.values():
                Client(node.address).run("1 + 2", session="first")
                wait_for_rest(node, BACKGROUND_BUILD_WINDOW_SECS)

            def measure() -> list[Round]:
                before_ms = {build: cpu_ms(node) for build, node in nodes.items()}
                time.sleep(IDLE_SECS)
                rates = {build: (cpu_ms(node) - before_ms[build]) / IDLE_SECS for build, node in nodes.items()}
                return [rates, {build: footprint.unreclaimable_mib(node.process.pid) for build, node in nodes.items()}]

            rates, sizes = self._repeat(measure)
        return [Row("An idle node without Python", "ms a second", "1.1", rates), Row("Its memory", "MiB", "1.1", sizes)]


# In this order, a part does not profit from what another has made the nodes build, except that small runs pay for it.
PARTS: dict[str, Callable[[Benchmark], list[Row]]] = {
    "directories": Benchmark.directories,
    "stateless": Benchmark.stateless,
    "imports": Benchmark.imports,
    "conversation": Benchmark.conversation,
    "products": Benchmark.products,
    "small": Benchmark.small,
    "idle": Benchmark.idle,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the mcp-v8 binary")
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"the rows to measure: {', '.join(PARTS)} (default: all)")
    parser.add_argument("--baseline", help="an older binary; the goals refer to 0.6.0")
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_intermixed_args()
    if unknown := set(arguments.parts) - PARTS.keys():
        parser.error(f"unknown part {min(unknown)}; choose among {', '.join(PARTS)}")
    if arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    rows = []
    programs = {PROGRAM: arguments.program} | ({BASELINE: arguments.baseline} if arguments.baseline else {})
    with Benchmark(programs, arguments.rounds) as benchmark:
        for name, part in PARTS.items():
            if name in arguments.parts or not arguments.parts:
                for row in part(benchmark):
                    print(*row.cells(), sep=" | ", file=sys.stderr)
                    rows.append(row.cells())
    header = "Measure", "Goal", "Against the baseline", "Against Jupyter", PROGRAM, BASELINE, KERNEL
    print_table("Waiting for Python: CPU time, as median (range)", header, rows)
    print(f"Load average: {os.getloadavg()[0]:.1f} on {os.cpu_count()} CPUs.")


if __name__ == "__main__":
    main()
