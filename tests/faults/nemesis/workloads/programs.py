"""Durable programs that send requests, sleep and receive signals. A request may be repeated only with its idempotency key.

An `effect` is a request that an external service received, and its value is the call's number. `program-ended` has the task's
status as its value and the report as its result. `resolve` declares that a call with an unknown outcome has failed.
"""

import contextlib
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random

from ..history import History, Json, Operation, by_name, observation, of_kind
from ..network import HUB_ADDRESS
from ..nodes import KEYED_PORT, ONCE_PORT, Node
from ..timing import spawn
from .base import Workload

CALLS = 3
KEYED_CALL = 1
CODE = f"""
const post = (port, call) =>
  fetch(`http://{HUB_ADDRESS}:${{port}}/${{input}}/${{call}}`, {{ method: "POST" }}).then(response => response.text(), () => null);
const responses = [await post({ONCE_PORT}, 0)];
await sleep("1s");
responses.push(await post({KEYED_PORT}, 1));
const signals = [await signal("go"), await signal("go")];
responses.push(await post({ONCE_PORT}, 2));
({{ responses, signals }})
"""


class Programs(Workload):
    clients_per_sec = 0.7

    def prepare(self) -> None:
        self.store_engine()
        history = self.history

        class Recorder(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                _, name, call = self.path.split("/")
                effect = observation("effect", name, int(call), node=self.client_address[0])
                effect.idempotency_key = self.headers["Idempotency-Key"]
                history.append(effect)
                # The delay lets faults hit calls that are in flight.
                time.sleep(0.3)
                response = f"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len(self.path)}\r\n\r\n{self.path}"
                with contextlib.suppress(OSError):
                    self.wfile.write(response.encode())

        for port in ONCE_PORT, KEYED_PORT:
            spawn(ThreadingHTTPServer((HUB_ADDRESS, port), Recorder).serve_forever)

    def client(self, number: int, node: Node, random: Random) -> None:
        name = f"program{number}"
        task_id = self.post(Operation("task", name), node, "/api/tasks", {"code": CODE, "input": name})["task_id"]
        signals = f"/api/tasks/{task_id}/signals"
        for value in 1, 2:
            time.sleep(random.uniform(0, 1.5))
            self.post(Operation("signal", name, value), node, f"{signals}/go", value)

        def resolve_unknown_calls(waiting: Json) -> None:
            for question in waiting.get("signals", []):
                if question["name"] == "outcome":
                    self.send(Operation("resolve", name), node, "POST", f"{signals}/outcome?question={question['id']}", "failed")

        task = self.follow_task(node, task_id, resolve_unknown_calls)
        self.history.append(observation("program-ended", name, task["status"], task.get("report")))


def check(history: History) -> Iterator[str]:
    for name, operations in by_name(history, "effect", "program-ended", "resolve").items():
        effects = [[effect for effect in of_kind(operations, "effect") if effect.value == call] for call in range(CALLS)]
        for requests in effects:
            if len({request.idempotency_key or request for request in requests}) > 1:
                yield f"repeated effect: {' '.join(map(str, requests))}"
        for ended in of_kind(operations, "program-ended"):
            if ended.value != "succeeded" or ended.result["result"]["signals"] != [1, 2]:
                yield f"wrong program result: {name} is {ended.value} with {ended.result}"
                continue
            for call, response in enumerate(ended.result["result"]["responses"]):
                if response is None:
                    is_valid = call != KEYED_CALL and bool(of_kind(operations, "resolve"))
                else:
                    is_valid = response == f"/{name}/{call}" and bool(effects[call])
                if not is_valid:
                    yield f"wrong response: {name} received {response!r} for call {call}, which arrived {len(effects[call])} times"
