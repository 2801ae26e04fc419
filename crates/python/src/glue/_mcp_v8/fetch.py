"""HTTP requests through the worker's `fetch`, for the transports of the HTTP libraries."""

import json
from collections.abc import Iterable
from typing import Any

from pyodide.ffi import to_js

from .operations import Failure, Operation

# The node manages connections and frames bodies itself.
CONNECTION_HEADERS = {"connection", "content-length", "expect", "keep-alive", "transfer-encoding"}
# The node decodes a body if it knows all of its codings (crates/egress/src/net/decode.rs).
DECODED_CODINGS = {"gzip", "x-gzip", "deflate", "br", "zstd"}
CODINGS_MAX = 5
# No connection was established, so a library may safely retry any method.
CONNECT_CODES = {"dns_failed", "connection_refused", "connection_failed"}
NO_PROXIES = "code cannot choose a proxy; the operator can set HTTPS_PROXY for the node"
NO_CLIENT_CERTIFICATES = "a TLS client certificate is not available in this sandbox; authenticate with a header"


class FetchError(ConnectionError):
    """A failed request. `code` is one of the error codes in docs/errors.md."""

    def __init__(self, message: str, code: str = "invalid_request") -> None:
        super().__init__(message)
        self.code = code


class Response:
    status: int
    reason: str

    def __init__(self, response: Any) -> None:
        self._response = response
        self.status, self.reason, headers = json.loads(response.head)
        listed = ",".join(value for name, value in headers if name == "content-encoding").lower().replace(",", " ").split()
        codings = [coding for coding in listed if coding != "identity"]
        omitted = {"transfer-encoding"}
        if 0 < len(codings) <= CODINGS_MAX and DECODED_CODINGS.issuperset(codings):
            omitted |= {"content-encoding", "content-length"}
        # The original spelling is lost, and code that converts the headers to a dict expects the usual one.
        self.headers: list[tuple[str, str]] = [(name.title(), value) for name, value in headers if name not in omitted]

    def read(self, timeout: float | None) -> Operation:
        """Reads the next chunk of the body, or None at its end."""
        operation = Operation("readBody", None, self._response, convert=_to_bytes, convert_failure=_to_error)
        return with_timeout(operation, timeout)

    def close(self) -> None:
        self._response.close()


def start(method: str, url: str, headers: Iterable[tuple[str, str]], body: bytes | bytearray) -> Operation:
    """Sends a request. The result is a `Response`, even for a redirect."""
    request = {"method": method, "url": url, "headers": [pair for pair in headers if pair[0].lower() not in CONNECTION_HEADERS]}
    return Operation("fetch", request, to_js(body) if body else None, convert=Response, convert_failure=_to_error)


def has_client_certificate(context: object) -> bool:
    """Pyodide's `ssl` sets this attribute in `load_cert_chain`."""
    return hasattr(context, "_certfile_data")


def with_timeout(operation: Operation, seconds: float | None) -> Operation:
    return operation.fail_after(seconds, TimeoutError("timed out"))


def _to_bytes(chunk: Any) -> bytes | None:
    return None if chunk is None else chunk.to_bytes()


def _to_error(failure: Failure) -> FetchError:
    return FetchError(failure.message, failure.code or "invalid_request")
