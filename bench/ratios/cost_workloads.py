"""The sessions that bench/costs runs."""

import itertools
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import irregular
import python_runs
import script_catalog
from harness import Json

PANDAS_JOB = {"code": python_runs.SCRIPTS["packages"][python_runs.PANDAS], "language": "python"}
TICKETS_PER_ANALYSIS = 200


@dataclass
class Workload:
    name: str
    # Returns the endless requests of one session, given a seed.
    requests: Callable[[str], Iterator[Json]]
    sessions: int
    runs: int
    # The least time between the starts of a session's runs.
    interval_secs: float
    cpu_goal: str
    bytes_goal: str
    is_python: bool = False


def fleet_requests(seed: str) -> Iterator[Json]:
    generator = random.Random(seed)
    scripts = [script for script in script_catalog.load() if not script.packages]
    for number in itertools.count():
        script = generator.choice(scripts)
        # In the fleet, the tool's delay makes each source text unique.
        yield {"code": f"// Step {number}\n{script.imports} await tools.slow.wait({{ ms: 0 }}); {script.code}", **script.fields}


def pandas_requests(seed: str) -> Iterator[Json]:
    generator = random.Random(seed)
    load, *cells = python_runs.SCRIPTS["analysis"].values()
    while True:
        yield {"code": load, "language": "python", "input": [irregular.ticket(generator) for _ in range(TICKETS_PER_ANALYSIS)]}
        yield from ({"code": cell, "language": "python"} for cell in cells)


WORKLOADS = {
    "fleet": Workload("The fleet's scripts", fleet_requests, 4, 30, 0.3, "≤ 0.65", "≤ 0.45"),
    "irregular": Workload("Irregular tool results", irregular.requests, 5, 30, 0.2, "≤ 0.75", "≤ 0.55"),
    "long": Workload("A long session", irregular.requests, 1, 300, 0.05, "≤ 0.75", "≤ 0.55"),
    "pandas": Workload("pandas in a session", pandas_requests, 2, 30, 0.3, "≤ 0.7", "≤ 0.6", is_python=True),
}
