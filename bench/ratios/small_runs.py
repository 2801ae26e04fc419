"""Runs that do almost nothing, beside workerd and the baseline."""

import statistics
import time
from collections.abc import Iterator

import peers
from harness import CLIENTS, Client, Comparison, Harness, describe_clients, ratios

from tests.harness.testbed import wait_until

COUNT = "x = (globalThis.x ?? 0) + 1; 3"
# Takes about 250 MB in the process.
BUILD = "var all = []; for (let i = 0; i < 1_200_000; i++) all.push({ id: i, name: 'row ' + i, value: i / 7, tags: [i % 9, i % 13] }); 0"
LARGE_LIMITS = {"memory_mb": 2000, "heap_mb": 2000}
LARGE_FLAGS = ("--memory-mb-max=2048", "--heap-mb-max=2048", "--delta-bytes-max=1073741824", "--touched-pages-max=1000000")
RUNS_AFTER_BUILD = 30


def stateless(harness: Harness) -> Iterator[Comparison]:
    with harness.nodes() as nodes:
        cases = {build: harness.runs(address, "1 + 2") for build, address in nodes.items()}
        cases["workerd"] = peers.workerd(harness, "1 + 2")
        for clients in CLIENTS:
            rates = harness.alternate(cases, clients)
            yield Comparison(
                f"`1 + 2` ÷ workerd, {describe_clients(clients)}",
                "runs/s",
                rates["current"],
                rates["workerd"],
                baseline=ratios(rates.get("baseline"), rates["workerd"]),
                headline="Empty runs, against workerd" if clients > 1 else "",
            )


def store_engine(address: str) -> None:
    """Takes a step in a durable program, which waits until the engine is stored."""
    client = Client(address)
    task = client.call("/api/tasks", {"code": "await sleep('1d')"})["task_id"]
    wait_until("the engine to be stored", lambda: "waiting" in client.call(f"/api/tasks/{task}"))


def timed_ms(client: Client, code: str, session: str) -> float:
    started = time.perf_counter()
    client.run(code, session=session, **LARGE_LIMITS)
    return (time.perf_counter() - started) * 1000


def grow_session(client: Client, session: str) -> tuple[float, float, float]:
    """Returns the times of a small run in the empty session, of the run that fills it, and of a small run after that."""
    before = statistics.median(timed_ms(client, COUNT, session) for _ in range(3 * RUNS_AFTER_BUILD))
    build = timed_ms(client, BUILD, session)
    after = statistics.median(timed_ms(client, COUNT, session) for _ in range(RUNS_AFTER_BUILD))
    # Let the node finish its background work before the next measurement.
    time.sleep(2)
    return before, build, after


def growth(harness: Harness) -> Iterator[Comparison]:
    with harness.nodes(*LARGE_FLAGS) as nodes:
        for address in nodes.values():
            store_engine(address)
        rounds = [{build: grow_session(Client(address), f"s{n}") for build, address in nodes.items()} for n in range(harness.rounds)]
    before, building, after = ({build: [it[build][phase] for it in rounds] for build in nodes} for phase in range(3))
    baseline = ratios(after.get("baseline"), before.get("baseline"))
    yield Comparison("Small run directly after building 250 MB ÷ before", "ms", after["current"], before["current"], "≤ 1.5", baseline)
    if baseline:
        yield Comparison("The run that builds 250 MB ÷ baseline", "ms", building["current"], building["baseline"])
