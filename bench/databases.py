"""Compares the driver pg in a session with the same driver in Node.js, against one PostgreSQL server on loopback.

Queries are timed inside the code. CPU time is that of the whole run, with the node and the commit, and without the database.
It also compares runs without a connection on a node that has a database with runs on a node that has none. Run it at the
top of the repository: python3 -m bench.databases PROGRAM
"""

import argparse
import contextlib
import http.client
import json
import statistics
import subprocess
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from tests.harness.conda_fixtures import conda_program
from tests.harness.cpu_time import cpu_ms
from tests.harness.databases import PostgreSql
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import Node

ROWS = 100_000
QUERIES = 2000
RUNS = 100
CONSTANTS = f"const ROWS = {ROWS}, QUERIES = {QUERIES};"
# `measure` returns the milliseconds of one query, and fails if its result is wrong.
DRIVER = CONSTANTS + """
import pg from "pg";
const clients = {};
async function measure(name, options, kind) {
  const client = (clients[name] ??= await new pg.Client(options).connect());
  await client.query("select 1");
  const started = performance.now();
  if (kind === "rows") {
    const { rows } = await client.query("select * from orders");
    if (rows.length !== ROWS || rows.at(-1).id !== ROWS) throw new Error("wrong rows");
    return performance.now() - started;
  }
  for (let n = 0; n < QUERIES; n++) {
    if ((await client.query("select $1::int as n", [n])).rows[0].n !== n) throw new Error("wrong row");
  }
  return (performance.now() - started) / QUERIES;
}
"""
NATIVE_LOOP = """
import { createInterface } from "node:readline";
for await (const line of createInterface({ input: process.stdin })) console.log(await measure(...JSON.parse(line)));
process.exit();
"""
TABLE = f"""create table orders as select id, 'customer ' || id as name, id * 1.25 as total, id % 2 = 0 as is_paid,
    timestamptz '2026-01-01' + id * interval '1 minute' as created from generate_series(1, {ROWS}) id"""


class Sample(NamedTuple):
    elapsed_ms: float
    cpu_ms: float


def sample(pid: int, count: int, measure: Callable[[], float]) -> Sample:
    """`measure` performs `count` operations, and returns the milliseconds of one."""
    before = cpu_ms(pid)
    return Sample(measure(), (cpu_ms(pid) - before) / count)


class Client(http.client.HTTPConnection):
    def __init__(self, node: Node) -> None:
        super().__init__(node.address)
        self.pid = node.process.pid

    def run(self, code: str, **fields: object) -> Any:
        self.request("POST", "/api/exec", json.dumps({"code": code, "timeout_ms": 300_000, **fields}), {"Content-Type": "application/json"})
        reply = json.load(self.getresponse())
        if reply.get("status") != "completed":
            raise SystemExit(f"a run failed: {reply}")
        return reply.get("result")

    def small_runs(self, **fields: object) -> Sample:
        def one_run_ms() -> float:
            started = time.perf_counter()
            self.run("1 + 2", **fields)
            return (time.perf_counter() - started) * 1000

        # The node may have closed the connection during the other case's turn.
        self.close()
        return sample(self.pid, RUNS, lambda: statistics.median(one_run_ms() for _ in range(RUNS)))


def print_header(subject: str, measured: str, reference: str) -> None:
    print(f"\n| {subject} | {measured}, ms | {reference}, ms | Ratio | Range | Goal | Ratio of CPU time |")
    print("|---|---:|---:|---:|---|---|---:|")


def compare(name: str, goal: str, rounds: int, measured: Callable[[], Sample], reference: Callable[[], Sample]) -> None:
    """Prints a row of medians. The two cases take turns to go first, after one round of warm-up."""
    orders = [1 if number % 2 else -1 for number in range(rounds + 1)]
    pairs = [[case() for case in (measured, reference)[::order]][::order] for order in orders][1:]
    times = " | ".join(f"{statistics.median(pair[side].elapsed_ms for pair in pairs):.3f}" for side in (0, 1))
    ratios = [first.elapsed_ms / second.elapsed_ms for first, second in pairs]
    cpu_ratio = statistics.median(first.cpu_ms / second.cpu_ms for first, second in pairs)
    summary = f"{statistics.median(ratios):.2f} | {min(ratios):.2f} to {max(ratios):.2f}"
    print(f"| {name} | {times} | {summary} | {goal} | {cpu_ratio:.2f} |", flush=True)


def start_node(stack: contextlib.ExitStack, program: Path, config: str) -> Client:
    registry = subprocess.check_output(["npm", "config", "get", "registry"], text=True).strip()
    node = Node(program, "--config=config.toml", "--allow-packages=pg", f"--npm-registry={registry}", environment={"RUST_LOG": "error"})
    (node.directory / "config.toml").write_text(config)
    return Client(stack.enter_context(node))


def compare_queries(stack: contextlib.ExitStack, client: Client, server: PostgreSql, rounds: int) -> None:
    fixture = npm_fixture("databases")
    client.run(DRIVER, session="driver", files={name: (fixture / name).read_text() for name in ("package.json", "package-lock.json")})
    command = [str(conda_program("node")), "--input-type=module", "--eval", DRIVER + NATIVE_LOOP]
    native = stack.enter_context(subprocess.Popen(command, cwd=fixture, env={}, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

    def compare_query(label: str, goal: str, kind: str, variable: str, options: dict[str, object]) -> None:
        def in_session() -> float:
            client.close()
            return float(client.run(f"await measure('{variable}', process.env.{variable}, '{kind}')", session="driver"))

        def in_nodejs() -> float:
            assert native.stdin
            assert native.stdout
            print(json.dumps([variable, options, kind]), file=native.stdin, flush=True)
            return float(native.stdout.readline())

        count = QUERIES if kind == "small" else 1
        compare(label, goal, rounds, partial(sample, client.pid, count, in_session), partial(sample, native.pid, count, in_nodejs))

    print_header("Query", "mcp-v8", "Node.js")
    secure: dict[str, object] = {"connectionString": server.url(), "ssl": {"ca": server.certificate.authority.read_text()}}
    for label, goal, kind in ("A small query", "3", "small"), (f"{ROWS:,} rows", "1.5", "rows"):
        compare_query(label, goal, kind, "PLAIN_URL", {"connectionString": server.url()})
        compare_query(f"{label}, with TLS", goal, kind, "TLS_URL", secure)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, metavar="PROGRAM")
    parser.add_argument("--rounds", type=int, default=9)
    arguments = parser.parse_args()
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(PostgreSql())
        server.query(TABLE, user="app")
        config = f'allow-net = ["{server.entry()}"]\nnet-ca = "{server.certificate.authority}"\n'
        for variable, mode in ("PLAIN_URL", "disable"), ("TLS_URL", "verify-full"):
            config += f'[secrets.{variable}]\nvalue = "{server.url(sslmode=mode)}"\nlogin = true\n'
        with_database, without = (start_node(stack, arguments.program, text) for text in (config, ""))

        print_header("Run without a connection", "With a database", "Without")
        compare("Stateless", "1", arguments.rounds, with_database.small_runs, without.small_runs)
        in_session = [partial(client.small_runs, session="empty") for client in (with_database, without)]
        compare("In a session", "1", arguments.rounds, *in_session)
        compare_queries(stack, with_database, server, arguments.rounds)


if __name__ == "__main__":
    main()
