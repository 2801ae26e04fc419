"""Small runs beside the baseline. A second node of the baseline, the control, shows how much of a difference is noise."""

import contextlib
import itertools
import math
from collections import defaultdict
from collections.abc import Iterator

from harness import CLIENTS, Comparison, Harness, Samples, describe_clients, ratios
from small_runs import COUNT, store_engine

ROUNDS = 30
SECONDS = 0.3
BUILDS = {"current": "current", "baseline": "baseline", "control": "baseline"}
TAIL_PROBABILITY = 0.025


def median_interval(samples: Samples) -> tuple[float, float] | None:
    """Returns the sign test's 95% confidence interval for the median, which needs six samples."""
    count = len(samples)
    tails = itertools.accumulate(math.comb(count, below) / 2**count for below in range(count))
    rank = sum(tail <= TAIL_PROBABILITY for tail in tails)
    ordered = sorted(samples)
    return (ordered[rank - 1], ordered[-rank]) if rank else None


def verdict(measured: Samples, control: Samples) -> str:
    """Both arguments are rates relative to the baseline's."""
    change, noise = median_interval(measured), median_interval(control)
    if change is None or noise is None:
        return "too few rounds for a verdict"
    outcome = "**faster**" if change[0] > max(1, noise[1]) else "**slower**" if change[1] < min(1, noise[0]) else "within the noise"
    return f"{outcome} (median {change[0]:.2f} to {change[1]:.2f}, control {noise[0]:.2f} to {noise[1]:.2f})"


def small_runs(harness: Harness) -> Iterator[Comparison]:
    if "baseline" not in harness.programs:
        return
    cases: dict[str, dict[str, Samples]] = defaultdict(lambda: defaultdict(list))
    with contextlib.ExitStack() as stack:
        nodes = {role: stack.enter_context(harness.process(build)) for role, build in BUILDS.items()}
        for node in nodes.values():
            store_engine(node.address)
        orders = itertools.cycle(itertools.permutations(nodes))
        for number, order in enumerate(itertools.islice(orders, harness.rounds)):
            # Two processes of one binary can differ by several percent for as long as they run.
            for role in order:
                nodes[role].stop()
                nodes[role].restart()
                store_engine(nodes[role].address)
            kinds = {"Stateless run": {}, "Run in a session": {"session": f"s{number}-{{client}}"}}
            for kind, clients, role in itertools.product(kinds, CLIENTS, order):
                rate = harness.runs(nodes[role].address, COUNT, **kinds[kind])(clients)
                cases[f"{kind} ÷ baseline, {describe_clients(clients)}"][role].append(rate)
    for name, rates in cases.items():
        measured, control = (ratios(rates[role], rates["baseline"]) for role in ("current", "control"))
        yield Comparison(f"{name}: {verdict(measured, control)}", "runs/s", rates["current"], rates["baseline"], baseline=control)
