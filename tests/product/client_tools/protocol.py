"""A client of the wire protocol that is independent of the libraries in sdk/."""

import contextlib
import http.client
import itertools
import json
from collections.abc import Callable, Iterator
from typing import Any

from tests.harness.testbed import wait_until

Json = Any
PATIENCE_SECS = 120


class Client:
    """Sends each request to the next node, as a load balancer does."""

    def __init__(self, ports: list[int], key: str) -> None:
        self.ports = itertools.cycle(ports)
        self.key = key

    @contextlib.contextmanager
    def open(self, path: str, body: Json, accept: str) -> Iterator[http.client.HTTPResponse]:
        headers = {"Authorization": f"Bearer {self.key}", "Content-Type": "application/json", "Accept": accept}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", next(self.ports), timeout=PATIENCE_SECS)) as connection:
            connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body), headers)
            with connection.getresponse() as response:
                yield response

    def send(self, path: str, body: Json = None, accept: str = "application/json") -> tuple[int, Json]:
        with self.open(path, body, accept) as response:
            return response.status, json.load(response)

    def call(self, path: str, body: Json = None) -> Json:
        """Retries while nodes are unavailable, and expects success."""

        def attempt() -> tuple[int, Json] | None:
            try:
                status, reply = self.send(path, body)
            except (OSError, http.client.HTTPException):
                return None
            return None if status > 500 else (status, reply)

        status, reply = wait_until(path, attempt)
        assert status < 300, (path, reply)
        return reply

    @contextlib.contextmanager
    def stream(self, path: str, body: Json = None) -> Iterator[Iterator[tuple[str, Json]]]:
        def events() -> Iterator[tuple[str, Json]]:
            name = ""
            for line in response:
                field, _, value = line.decode().partition(": ")
                if field == "event":
                    name = value.strip()
                elif field == "data":
                    yield name, json.loads(value)

        with self.open(path, body, "text/event-stream") as response:
            assert response.status == 200, response.read()
            yield events()

    def run(self, request: Json, answer: Callable[[Json], Json]) -> list[tuple[str, Json]]:
        """Runs code, answers its calls and returns all events."""
        seen = []
        with self.stream("/api/exec", request) as events:
            for name, data in events:
                seen.append((name, data))
                if name == "start":
                    calls = f"/api/executions/{data['execution_id']}/calls"
                elif name == "call":
                    self.call(f"{calls}/{data['call_id']}/result", answer(data["arguments"]))
        return seen
