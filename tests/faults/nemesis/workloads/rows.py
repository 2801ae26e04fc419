"""Tasks and keyed runs that insert rows into PostgreSQL with the driver pg, while their connections are cut.

A row is `[number, attempt]`: the code sends an INSERT again after an error, as some drivers do. Two equal rows therefore mean
that the node ran the code twice, and two attempts of one number mean that an answer was lost.

`rows-ended` has the rows that the database acknowledged to the code as its result, and as its value what the caller was told:
the warnings, and an error's code. `rows-answer` answers the question `outcome`. `rows-stored` has the final rows as its result.
"""

import json
import time
from collections import Counter
from collections.abc import Iterator
from random import Random

from tests.harness.databases import DATABASE, PASSWORD, USER, PostgreSql
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.tcp_relay import TcpRelay

from ..history import History, Json, Operation, by_name, observation, of_kind
from ..network import HUB_ADDRESS
from ..nodes import Cluster, Node
from ..timing import now, spawn
from .base import Workload

# The database has one address for each value of `unknown`.
PORTS = {"ask": 9003, "again": 9004}
SESSIONS = ("rows-a", "rows-b")
CUT_INTERVAL_SECS = (2, 10)
IN_DOUBT = "may have taken effect"
RESUMED = "because it resumed from that step"
INTERRUPTIONS = ("outcome_unknown", "run_interrupted")
# The delay in the statement lets faults hit writes that are in flight.
TEMPLATE = """
const { Pool } = require("pg");
const pools = {};
async function insert({ name, rule }, number) {
  pools[rule] ??= new Pool({ connectionString: process.env[rule.toUpperCase()] }).on("error", () => {});
  const text = "insert into rows select $1::text, $2::int, $3::int from pg_sleep(0.4) returning *";
  for (let attempt = 0; attempt < 3; attempt++) {
    const result = await pools[rule].query({ text, values: [name, number, attempt], rowMode: "array" }).catch(() => null);
    if (result) return result.rows;
  }
  return [];
}
"""
RUN = "[...await insert(input, 0), ...await insert(input, 1)]"
TASK = """
const rows = [...await insert(input, 1), ...await insert(input, 2)];
await sleep("1s");
rows.push(...await insert(input, 3), ...await insert(input, 4));
await sleep("1s");
[...rows, ...await insert(input, 5)]
"""


def package_files(name: str) -> dict[str, str]:
    """The code of a package of the fixture and of its dependencies, by workspace path."""
    fixture = npm_fixture("databases")
    directory = fixture / "node_modules" / name
    files = {str(path.relative_to(fixture)): path.read_text() for path in directory.rglob("*") if path.suffix in (".js", ".json")}
    for dependency in json.loads((directory / "package.json").read_text()).get("dependencies", {}):
        files |= package_files(dependency)
    return files


class Rows(Workload):
    clients_per_sec = 0.5

    def __init__(self, cluster: Cluster, history: History) -> None:
        super().__init__(cluster, history)
        # Fixtures must be installed before the cluster enters its namespaces.
        self.driver_files = package_files("pg")
        self.database = PostgreSql("--max_connections=500")
        self.relays: list[TcpRelay] = []
        for rule, port in PORTS.items():
            cluster.workload_tables += f"""
                [net.rows-{rule}]
                hosts = ["tcp://{HUB_ADDRESS}:{port}"]
                {"safe = true" if cluster.options.safe_rows else 'unknown = "again"' if rule == "again" else ""}
                [secrets.{rule.upper()}]
                value = "postgres://{USER}:{PASSWORD}@{HUB_ADDRESS}:{port}/{DATABASE}?sslmode=disable"
                login = true
            """

    def prepare(self) -> None:
        self.cluster.enter_context(self.database)
        self.database.query("create table rows (name text, number int, attempt int)", user=USER)
        self.relays = [self.cluster.enter_context(TcpRelay(self.database.port, HUB_ADDRESS, port)) for port in PORTS.values()]
        template = {"code": TEMPLATE, "files": self.driver_files}
        reply = self.send_until_final(Operation("setup", "rows"), self.nodes[0], "PUT", "/api/templates/rows", template)
        if reply.outcome != "ok":
            raise RuntimeError(f"the template was refused: {reply}")
        self.store_engine()

    def drive(self, end: float) -> None:
        cutter = spawn(self.cut_connections, end)
        super().drive(end)
        cutter.join()

    def cut_connections(self, end: float) -> None:
        random = Random(f"{self.cluster.options.seed}-cuts")
        while now() + (pause_secs := random.uniform(*CUT_INTERVAL_SECS)) < end:
            time.sleep(pause_secs)
            self.history.append(observation("rows-cut", "", sum(relay.cut() for relay in self.relays)))

    def client(self, number: int, node: Node, random: Random) -> None:
        name = f"rows{number}"
        request: Json = {"template": "rows", "input": {"name": name, "rule": random.choice(["ask", "ask", "again"])}}
        kind = random.choice(["run", "session run", "task", "task", "session task"])
        if kind == "session run":
            request["session"] = random.choice(SESSIONS)
        elif kind == "session task":
            # The task's first write goes to a connection that the session has kept.
            request["session"] = name
            self.run(name, node, {**request, "code": "await insert(input, 0)"})
        if kind.endswith("run"):
            self.run(name, node, {**request, "code": RUN})
        else:
            self.run_task(name, node, {**request, "code": TASK}, random)

    def run(self, name: str, node: Node, request: Json) -> None:
        reply = self.send_until_final(Operation("rows-run", name, idempotency_key=name), node, "POST", "/api/exec", request)
        told = [*reply.json.get("warnings", []), *([] if reply.json.get("status") == "completed" else [reply.code])]
        self.history.append(observation("rows-ended", name, told, reply.json.get("result")))

    def run_task(self, name: str, node: Node, request: Json, random: Random) -> None:
        task_id = self.post(Operation("rows-task", name), node, "/api/tasks", request)["task_id"]

        def answer(waiting: Json) -> None:
            for question in waiting.get("signals", []):
                choice = random.choice(["again", "again", "failed"])
                path = f"/api/tasks/{task_id}/signals/outcome?question={question['id']}"
                self.send(Operation("rows-answer", name, choice), node, "POST", path, choice)

        task = self.follow_task(node, task_id, answer)
        report = task.get("report", {})
        told = [*report.get("warnings", []), *task.get("warnings", [])]
        if task["status"] != "succeeded":
            told.append(report.get("error", {}).get("code", task["status"]))
        self.history.append(observation("rows-ended", name, told, report.get("result")))

    def finish(self) -> None:
        # A statement outlives its connection.
        active = f"select 1 from pg_stat_activity where usename = '{USER}' and state = 'active'"
        self.cluster.wait("the last statements to end", lambda: not self.database.query(active))
        stored: dict[str, list[list[int]]] = {name: [] for name in by_name(self.history, "rows-ended")}
        for line in self.database.query("select * from rows").splitlines():
            name, number, attempt = line.split("|")
            stored.setdefault(name, []).append([int(number), int(attempt)])
        self.history.extend(observation("rows-stored", name, result=rows) for name, rows in stored.items())
        print("rows:", dict(statistics(self.history)))


def statistics(history: History) -> Counter[str]:
    """Shows whether the faults have hit any writes."""
    counts = Counter({"connections cut": sum(cut.value for cut in of_kind(history, "rows-cut"))})
    for stored in of_kind(history, "rows-stored"):
        distinct = {tuple(row) for row in stored.result}
        counts["stored"] += len(stored.result)
        counts["repeated by a node"] += len(stored.result) - len(distinct)
        counts["repeated by the code"] += len(distinct) - len({number for number, _ in distinct})
    counts["questions"] = sum(answer.outcome == "ok" for answer in of_kind(history, "rows-answer"))
    for ended in of_kind(history, "rows-ended"):
        counts["acknowledged"] += len(ended.result or [])
        counts["warned"] += any(IN_DOUBT in text for text in ended.value)
        counts.update(code for code in INTERRUPTIONS if code in ended.value)
    return counts


def check(history: History) -> Iterator[str]:
    for name, operations in by_name(history, "rows-ended", "rows-answer", "rows-stored").items():
        endings = of_kind(operations, "rows-ended")
        told = [text for ended in endings for text in ended.value]
        answers = [answer.value for answer in of_kind(operations, "rows-answer") if answer.outcome != "refused"]
        acknowledged = [row for ended in endings for row in ended.result or []]
        if any(ended.result is None and not set(ended.value) & set(INTERRUPTIONS) for ended in endings):
            yield f"failed insertion: {name} ended with {told}"
        if any(row[0] != name for row in acknowledged):
            yield f"foreign reply: {name} received {acknowledged}"
        # A client that has timed out has not heard all that it would have been told.
        for stored in of_kind(operations, "rows-stored") if endings else []:
            copies = Counter(tuple(row) for row in stored.result)
            facts = f"{name} stored {sorted(stored.result)}, with the answers {answers}, and was told {told}"
            if missing := [row for row in acknowledged if tuple(row[1:]) not in copies]:
                yield f"lost row: {missing}; {facts}"
            # A task that asks needs an answer for each repeat. Its warning does not count.
            may_repeat = not of_kind(operations, "rows-answer") and any(RESUMED in text for text in told)
            if max(copies.values(), default=0) > 1 + answers.count("again") and not may_repeat:
                yield f"repeated row: {facts}"
            has_heard = answers or any(IN_DOUBT in text or text in INTERRUPTIONS for text in told)
            if len({number for number, _ in copies}) < len(copies) and not has_heard:
                yield f"silent retry: {facts}"
