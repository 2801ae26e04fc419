"""Durable programs of ten POST requests, beside Temporal's development server with a SQLite file, and beside long polls."""

import contextlib
import select
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import peers
from harness import CLIENTS, Client, Comparison, Harness, describe_clients, ratios

from tests.harness.testbed import Process, reserve_port

PROGRAM = """let sum = 0;
for (let n = 0; n < 10; n++) sum += Number(await (await fetch(input, { method: "POST", body: String(n) })).text());
sum"""
PROGRAMS_MIN = 48
PROGRAMS_PER_CLIENT_MIN = 12
SLEEP = "await new Promise((done) => setTimeout(done, 86_400_000))"
LONG_POLLS = 500


@contextlib.contextmanager
def echo_server(harness: Harness) -> Iterator[str]:
    """Runs the server that receives the POST requests, and yields its address."""
    with Process(harness.load, "floor-serve") as server:
        yield server.first_line().split("http://")[-1]


def run_programs(address: str, echo_url: str, count: int) -> None:
    client = Client(address)
    for _ in range(count):
        created = client.call("/api/tasks", {"code": PROGRAM, "input": echo_url})
        task = client.call(f"/api/tasks/{created['task_id']}?wait=60")
        if task["status"] != "succeeded" or task["report"]["result"] != sum(range(10)):
            sys.exit(f"a program failed: {task}")


def program_rate(address: str, echo_url: str, clients: int) -> float:
    count = max(PROGRAMS_MIN // clients, PROGRAMS_PER_CLIENT_MIN)
    started = time.perf_counter()
    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(partial(run_programs, address, echo_url), [count] * clients))
    return count * clients / (time.perf_counter() - started)


def workflow_rate(python: Path, port: int, echo_url: str, clients: int) -> float:
    script = Path(__file__).with_name("temporal_worker.py")
    return float(subprocess.check_output([python, script, f"127.0.0.1:{port}", echo_url, str(clients)]))


def temporal(harness: Harness) -> Iterator[Comparison]:
    server, python, port = peers.conda_program("temporalio-cli", "temporal"), peers.python_with("temporalio", "aiohttp"), reserve_port()
    flags = ("--headless", "--ip=127.0.0.1", f"--port={port}", f"--db-filename={harness.work}/temporal.db", "--log-level=never")
    with echo_server(harness) as echo, Process(server, "server", "start-dev", *flags):
        echo_url = f"http://{echo}/echo"
        with harness.nodes("--allow-net", echo) as nodes:
            cases: dict[str, Callable[[int], float]] = {"temporal": partial(workflow_rate, python, port, echo_url)}
            for build, address in nodes.items():
                run_programs(address, echo_url, 5)
                cases[build] = partial(program_rate, address, echo_url)
            for clients in CLIENTS:
                rates = harness.alternate(cases, clients)
                yield Comparison(
                    f"Durable programs of ten POSTs ÷ Temporal, {describe_clients(clients)}",
                    "programs/s",
                    rates["current"],
                    rates["temporal"],
                    goal="≥ 20" if clients > 1 else "",
                    baseline=ratios(rates.get("baseline"), rates["temporal"]),
                    headline="Durable programs, against Temporal's dev server" if clients > 1 else "",
                )


def rate_beside_polls(address: str, echo_url: str, task_ids: list[str], clients: int) -> float:
    with contextlib.ExitStack() as connections:
        responses = select.poll()
        for task_id in task_ids:
            client = connections.enter_context(contextlib.closing(Client(address)))
            client.request("GET", f"/api/tasks/{task_id}?wait=60")
            responses.register(client.sock, select.POLLIN)
        rate = program_rate(address, echo_url, clients)
        if responses.poll(0):
            sys.exit("a long poll returned during the measurement")
        return rate


def long_polls(harness: Harness) -> Iterator[Comparison]:
    with echo_server(harness) as echo:
        echo_url = f"http://{echo}/echo"
        with harness.nodes("--allow-net", echo) as nodes:
            cases: dict[str, Callable[[int], float]] = {}
            for build, address in nodes.items():
                sleepers = [Client(address).call("/api/tasks", {"code": SLEEP})["task_id"] for _ in range(LONG_POLLS)]
                run_programs(address, echo_url, 5)
                cases[build] = partial(program_rate, address, echo_url)
                cases[f"{build} polled"] = partial(rate_beside_polls, address, echo_url, sleepers)
            rates = harness.alternate(cases, max(CLIENTS))
            yield Comparison(
                f"Durable programs beside {LONG_POLLS} long polls ÷ without, {describe_clients(max(CLIENTS))}",
                "programs/s",
                rates["current polled"],
                rates["current"],
                baseline=ratios(rates.get("baseline polled"), rates.get("baseline")),
            )
