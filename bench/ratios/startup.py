"""The time to a first result, the memory of an idle node, and repeated runs from one heap."""

import contextlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import footprint
from harness import CLIENTS, ERRORS_ONLY, Client, Comparison, Harness, describe_clients, ratios
from small_runs import store_engine
from templates import LOOKUP, TABLE

from tests.harness.testbed import Node

# About 20 MB.
HEAP_ROWS = 140_000
# A node stores its engine 5 s after its first session.
IDLE_SECS = 10


def node_ms(program: str, directory: str) -> float:
    with contextlib.ExitStack() as cleanup:
        node = cleanup.push(Node(program, directory=Path(directory), environment=ERRORS_ONLY))
        client = Client(node.address)

        def connects() -> bool:
            with contextlib.suppress(ConnectionRefusedError):
                client.connect()
            return client.sock is not None

        started = time.perf_counter()
        node.start()
        # A node opens its port first and answers once it is ready, so polling does not delay the result.
        node.wait_until("the port to open", connects, interval_secs=0.001)
        client.run("1 + 2")
        elapsed_ms = (time.perf_counter() - started) * 1000
        node.stop()
    return elapsed_ms


def exec_ms(program: str) -> float:
    started = time.perf_counter()
    if (output := subprocess.check_output([program, "exec", "1 + 2"])) != b"3\n":
        sys.exit(f"{program} exec printed {output!r}")
    return (time.perf_counter() - started) * 1000


def launch_times(work: Path, program: str) -> dict[str, float]:
    with tempfile.TemporaryDirectory(dir=work) as directory:
        return {
            "a new node": node_ms(program, directory),
            "a restarted node": node_ms(program, directory),
            "`mcp-v8 exec`": exec_ms(program),
        }


def against_baseline(harness: Harness) -> str:
    return " ÷ baseline" if "baseline" in harness.programs else ""


def launch(harness: Harness) -> Iterator[Comparison]:
    measure = partial(launch_times, harness.work)
    # The first round only reads the binaries into the page cache.
    rounds = [{build: measure(program) for build, program in harness.programs.items()} for _ in range(harness.rounds + 1)][1:]
    for name in rounds[0]["current"]:
        current, baseline = ([times[build][name] for times in rounds if build in times] for build in ("current", "baseline"))
        yield Comparison(f"Launch to first result of {name}{against_baseline(harness)}", "ms", current, baseline, "≤ 0.5")


def idle_memory(harness: Harness) -> Iterator[Comparison]:
    """Takes one sample. Another process of the same binary would share its pages, and lower the PSS."""
    with contextlib.ExitStack() as stack:
        pids = {}
        for build, program in harness.programs.items():
            directory = stack.enter_context(tempfile.TemporaryDirectory(dir=harness.work))
            node = stack.enter_context(Node(program, directory=Path(directory), environment=ERRORS_ONLY))
            pids[build] = node.process.pid
            client = Client(node.address)
            client.run("let n = 1", session="idle")
            task = client.call("/api/tasks", {"code": "1 + 2"})["task_id"]
            client.call(f"/api/tasks/{task}?wait=50")
        time.sleep(IDLE_SECS)
        for name, measure, goal in (("PSS", footprint.pss_mib, "≤ 0.6"), ("Unreclaimable memory", footprint.unreclaimable_mib, "")):
            current, *baseline = map(measure, pids.values())
            yield Comparison(f"{name} of an idle node{against_baseline(harness)}", "MiB", [current], baseline, goal)


def reused_heap(harness: Harness) -> Iterator[Comparison]:
    scripts = {"`1 + 2`": ("1 + 2", "≤ 3"), "Reading a random row": (LOOKUP, "")}
    with harness.nodes() as nodes:
        cases = {}
        for build, address in nodes.items():
            heap = Client(address).run(TABLE % HEAP_ROWS, session="table")["heap"]
            store_engine(address)
            cases[build] = harness.runs(address, "1 + 2")
            cases |= {f"{build} {name}": harness.runs(address, code, heap=heap) for name, (code, _) in scripts.items()}
        for clients in CLIENTS:
            times = {name: [1000 * clients / rate for rate in rates] for name, rates in harness.alternate(cases, clients).items()}
            for name, (_, goal) in scripts.items():
                label = f"{name} from a saved heap of 20 MB ÷ empty run, {describe_clients(clients)}"
                baseline = ratios(times.get(f"baseline {name}"), times.get("baseline"))
                yield Comparison(label, "ms", times[f"current {name}"], times["current"], goal, baseline)
