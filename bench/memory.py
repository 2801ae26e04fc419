"""Compares small Python runs under memory limits of 2 and 8 GiB, and small JavaScript runs with those of another build.

Six sessions take turns, before and after a seventh has imported SciPy. Both nodes run at once, and their rounds alternate.
It needs root and cgroup v1. Run it at the top of the repository: python3 -m bench.memory PROGRAM [BASELINE]
"""

import argparse
import contextlib
import http.client
import json
import statistics
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from tests.harness.memory_limit import MemoryLimit
from tests.harness.python_runtime import RuntimeServer
from tests.harness.testbed import Node

SESSIONS = 6
ROUNDS = 15
JAVASCRIPT_RUNS = 200
TIMEOUT_SECS = 900

Request = dict[str, str]


def seconds(node: Node, requests: Sequence[Request]) -> float:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.port, timeout=TIMEOUT_SECS)) as connection:
        started = time.perf_counter()
        for request in requests:
            connection.request("POST", "/api/exec", json.dumps(request), {"Content-Type": "application/json"})
            reply = json.load(connection.getresponse())
            assert reply.get("status") == "completed", reply
        return time.perf_counter() - started


def compare(name: str, node: Node, reference: Node, requests: Sequence[Request]) -> None:
    rounds = [(seconds(node, requests), seconds(reference, requests)) for _ in range(ROUNDS + 2)][2:]
    ratios = [measured / expected for measured, expected in rounds]
    run_ms = 1000 * statistics.median(measured for measured, _ in rounds) / len(requests)
    print(f"| {name} | {run_ms:.1f} ms | {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) |", flush=True)


def start(stack: contextlib.ExitStack, program: Path, limit_mb: int, config: str, *flags: str) -> Node:
    node = Node(program, "--config=config.toml", *flags)
    (node.directory / "config.toml").write_text(config)
    stack.enter_context(MemoryLimit(limit_mb)).confine(node)
    return stack.enter_context(node)


def compare_limits(program: Path) -> None:
    with contextlib.ExitStack() as stack:
        source = stack.enter_context(RuntimeServer())
        config = f'timeout-secs = 300\nnpm-registry = "{source.registry_url}"\n{source.python_table()}'
        small, large = (start(stack, program, limit_mb, config, "--python") for limit_mb in (2048, 8192))
        turns = [{"language": "python", "code": "1 + 1", "session": f"s{number}"} for number in range(SESSIONS)]
        compare("Python, 2 GiB against 8 GiB", small, large, turns)
        for node in small, large:
            seconds(node, [{"language": "python", "code": "import scipy.stats", "session": "first"}])
            node.wait_until("the second template", has_second_template(node), interval_secs=1)
            seconds(node, [{"language": "python", "code": "import scipy.stats", "session": "second"}])
        compare("The same, after SciPy", small, large, [*turns[1:], {"language": "python", "code": "1 + 1", "session": "second"}])


def has_second_template(node: Node) -> Callable[[], bool]:
    return lambda: "the second Python template is ready" in node.log()


def compare_builds(program: Path, baseline: Path) -> None:
    with contextlib.ExitStack() as stack:
        node, reference = (start(stack, binary, 2048, "") for binary in (program, baseline))
        compare("JavaScript, against the baseline", node, reference, [{"code": "1 + 1"}] * JAVASCRIPT_RUNS)
        compare("The same in a session", node, reference, [{"code": "1 + 1", "session": "s"}] * JAVASCRIPT_RUNS)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("baseline", type=Path, nargs="?")
    options = parser.parse_args()
    print("| Small runs | Median | Ratio (range) |\n|---|---|---|")
    if options.baseline:
        compare_builds(options.program, options.baseline)
    compare_limits(options.program)


if __name__ == "__main__":
    main()
