"""An HTTP client that sends paths and headers exactly as they are written."""

import contextlib
import http.client
import json
import uuid
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Self
from urllib.parse import urlencode

from tests.harness.testbed import TIMEOUT_SECS

Headers = Iterable[tuple[str, str]]
BOUNDARY = "test-boundary"
FORM = [("Content-Type", f"multipart/form-data; boundary={BOUNDARY}")]


@dataclass(frozen=True)
class Response:
    status: int
    headers: http.client.HTTPMessage
    content: bytes

    @property
    def json(self) -> Any:
        return json.loads(self.content)

    @property
    def problem(self) -> tuple[int, str]:
        return self.status, self.json["code"]


@dataclass(frozen=True)
class Client:
    port: int
    headers: tuple[tuple[str, str], ...] = ()
    prefix: str = ""

    def with_headers(self, *headers: tuple[str, str]) -> Self:
        return type(self)(self.port, (*self.headers, *headers), self.prefix)

    def chat(self, user: str, context: str | None) -> Self:
        """A client of /open-webui, with the headers that Open WebUI sets."""
        ids = [("X-User-Id", user), *([("X-Terminal-Context-Id", context)] if context else [])]
        return type(self)(self.port, (*self.headers, *ids), "/open-webui")

    def send(self, method: str, route: str, body: object = None, headers: Headers = (), **query: object) -> Response:
        """A body that is not bytes is sent as JSON."""
        if body is not None and not isinstance(body, bytes):
            body = json.dumps(body).encode()
            headers = [*headers, ("Content-Type", "application/json")]
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_SECS)) as connection:
            connection.putrequest(method, self.prefix + route + (f"?{urlencode(query)}" if query else ""))
            for name, value in *self.headers, *headers, ("Content-Length", str(len(body or b""))):
                connection.putheader(name, value)
            connection.endheaders(body)
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())

    def call(self, method: str, route: str, body: object = None, headers: Headers = (), **query: object) -> Any:
        """Expects success, and returns the JSON of the response if it has a body."""
        response = self.send(method, route, body, headers, **query)
        assert 200 <= response.status < 300, response
        return response.json if response.content else None

    def run(self, code: str, **fields: object) -> Any:
        return self.call("POST", "/api/exec", {"code": code, **fields})


def form(*files: tuple[str, bytes], field: str = "file", kind: str | None = None) -> bytes:
    heading = f'--{BOUNDARY}\r\nContent-Disposition: form-data; name="{field}"; filename="{{}}"\r\n'
    heading += f"Content-Type: {kind}\r\n\r\n" if kind else "\r\n"
    return b"".join(heading.format(name).encode() + content + b"\r\n" for name, content in files) + f"--{BOUNDARY}--\r\n".encode()


def unique() -> str:
    return uuid.uuid4().hex
