"""A proxy for an S3 server on loopback. It counts requests, and backdates blobs because no setting shortens the sweep's grace period."""

import contextlib
import http.client
import re
import threading
from collections import Counter
from datetime import datetime, timedelta
from email.utils import format_datetime, parsedate_to_datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Self
from urllib.parse import unquote

TIMEOUT_SECS = 120
SUBJECTS = {"blobs/": "blobs", "/log-": "archived log", "/snapshot": "archived snapshots", "claim": "claim"}


class AgeingProxy(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, upstream_port: int, added_age: timedelta) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.upstream_port = upstream_port
        self.added_age = added_age
        self._lock = threading.Lock()
        self._requests: Counter[str] = Counter()
        self._bytes: Counter[str] = Counter()

    def record(self, method: str, path: str, body_bytes: int) -> None:
        operation = "LIST" if "list-type=" in path else "DELETE" if "?delete" in path else method
        subject = next((name for marker, name in SUBJECTS.items() if marker in unquote(path)), "other")
        with self._lock:
            self._requests[f"{operation} {subject}"] += 1
            self._bytes[f"{operation} {subject}"] += body_bytes

    def take_traffic(self) -> tuple[Counter[str], Counter[str]]:
        """Returns the requests and the bytes of their bodies since the previous call, by kind."""
        with self._lock:
            traffic = self._requests, self._bytes
            self._requests, self._bytes = Counter(), Counter()
        return traffic

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_details: object) -> None:
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    server: AgeingProxy
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # The node is killed with requests in flight.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def forward(self) -> None:
        request_body = self.rfile.read(int(self.headers.get("Content-Length", "0")))
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.upstream_port, timeout=TIMEOUT_SECS)) as upstream:
            # The signature covers the Host header, so it is forwarded unchanged.
            upstream.request(self.command, self.path, request_body, dict(self.headers))
            response = upstream.getresponse()
            body = response.read()
        self.server.record(self.command, self.path, len(request_body) + len(body))
        headers = {name.lower(): value for name, value in response.getheaders()}
        # The claim and the archive keep their real ages.
        if "blobs/" in unquote(self.path):
            if modified := headers.get("last-modified"):
                headers["last-modified"] = format_datetime(parsedate_to_datetime(modified) - self.server.added_age, usegmt=True)
            if "list-type=" in self.path:
                body = re.sub(rb"(?<=<LastModified>)[^<]+", self.backdate, body)
        headers.pop("transfer-encoding", None)
        if self.command != "HEAD":
            headers["content-length"] = str(len(body))
        self.send_response_only(response.status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def backdate(self, timestamp: re.Match[bytes]) -> bytes:
        return f"{datetime.fromisoformat(timestamp[0].decode()) - self.server.added_age:%Y-%m-%dT%H:%M:%SZ}".encode()

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward
