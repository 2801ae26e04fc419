"""An HTTP client that never retries, so that it hides no failure, and a server that records requests."""

import contextlib
import json
import threading
from collections.abc import Iterator, Mapping
from http.client import HTTPConnection, HTTPMessage, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from tests.harness.testbed import TIMEOUT_SECS

Json = dict[str, Any]
# A list is sent with chunked encoding.
Body = Json | bytes | list[bytes] | None
MIB = 1024 * 1024
# The header of each of the recorder's responses.
RETRY_AFTER = "7"


class Reply(NamedTuple):
    status: int
    headers: HTTPMessage
    body: bytes

    def content(self) -> bytes:
        assert 200 <= self.status < 300, f"{self.status}: {self.body[:500]!r}"
        return self.body

    def json(self) -> Json:
        return json.loads(self.content())


class Client(NamedTuple):
    key: str

    @contextlib.contextmanager
    def open(self, method: str, url: str, body: Body = None, headers: Mapping[str, str] | None = None) -> Iterator[HTTPResponse]:
        address = urlsplit(url).netloc
        fields = {"Authorization": f"Bearer {self.key}", **(headers or {})}
        if isinstance(body, dict):
            body = json.dumps(body).encode()
            fields["Content-Type"] = "application/json"
        with contextlib.closing(HTTPConnection(address, timeout=TIMEOUT_SECS)) as connection:
            # A server may respond before it has read the body.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method, url.removeprefix(f"http://{address}"), body, fields)
            with connection.getresponse() as response:
                yield response

    def send(self, method: str, url: str, body: Body = None, headers: Mapping[str, str] | None = None) -> Reply:
        with self.open(method, url, body, headers) as response:
            return Reply(response.status, response.headers, response.read())


class Recorder(ThreadingHTTPServer):
    """Always passes the health check. Answers other requests with `status`, or closes the connection if that is None.

    A request for a path under /unanswered waits until the load balancer closes its connection.
    """

    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), RecordingHandler)
        self.status: int | None = 200
        self.paths: list[str] = []
        self.abandoned_paths: list[str] = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()


class RecordingHandler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Recorder

    def handle(self) -> None:
        # HAProxy ends connections with a reset.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def body_size(self) -> int:
        if "Transfer-Encoding" not in self.headers:
            return len(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        total = 0
        while size := int(self.rfile.readline(), 16):
            total += len(self.rfile.read(size))
            self.rfile.readline()
        self.rfile.readline()
        return total

    def respond(self) -> None:
        body = json.dumps({"path": self.path, "size": self.body_size()}).encode()
        self.server.paths.append(self.path)
        if self.path.startswith("/unanswered/"):
            with contextlib.suppress(ConnectionError):
                self.rfile.read()
            self.server.abandoned_paths.append(self.path)
            self.close_connection = True
            return
        status = 200 if self.path == "/readyz" else self.server.status
        if status is None:
            self.close_connection = True
            return
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Retry-After", RETRY_AFTER)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_DELETE = respond

    def log_message(self, *_arguments: object) -> None:
        pass
