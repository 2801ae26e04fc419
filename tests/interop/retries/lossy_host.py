"""A loopback host that honours Idempotency-Key, counts effects, and loses the first response of each operation."""

import contextlib
import json
import threading
import uuid
from dataclasses import dataclass, field
from enum import StrEnum
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Self


class Fault(StrEnum):
    DROP = "drop"
    CUT = "cut"
    STALL = "stall"


@dataclass
class Operation:
    """The attempts of one library call. They carry `id` in the header X-Operation."""

    fault: Fault
    id: str = field(default_factory=lambda: uuid.uuid4().hex)
    bodies: list[bytes] = field(default_factory=list)
    effects: int = 0
    responses_by_key: dict[str, bytes] = field(default_factory=dict)


class LossyHost(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.operations: dict[str, Operation] = {}
        self.lock = threading.Lock()

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()
        return self

    def __exit__(self, *_details: object) -> None:
        self.shutdown()
        self.server_close()

    def add_operation(self, fault: Fault) -> Operation:
        operation = Operation(fault)
        self.operations[operation.id] = operation
        return operation


class _Handler(BaseHTTPRequestHandler):
    server: LossyHost
    protocol_version = "HTTP/1.1"

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def read_body(self) -> bytes:
        if self.headers["Transfer-Encoding"] != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length", "0")))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return body

    def do_POST(self) -> None:
        operation = self.server.operations[self.headers["X-Operation"]]
        key = self.headers["Idempotency-Key"] or uuid.uuid4().hex
        body = self.read_body()
        with self.server.lock:
            fault = None if operation.bodies else operation.fault
            operation.bodies.append(body)
            is_replay = key in operation.responses_by_key
            if not is_replay:
                operation.effects += 1
                operation.responses_by_key[key] = json.dumps({"id": f"effect-{operation.effects}"}).encode()
        response = operation.responses_by_key[key]
        self.close_connection = fault is not None
        if fault == Fault.STALL:
            # Returns when the client gives up and closes the connection.
            self.rfile.read(1)
        elif fault != Fault.DROP:
            self.send_response_only(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(response)))
            if is_replay:
                self.send_header("Idempotent-Replayed", "true")
            self.end_headers()
            self.wfile.write(response[: len(response) // 2] if fault == Fault.CUT else response)
