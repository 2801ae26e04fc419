"""Gives `http.client` a socket that sends its request with `fetch`.

urllib, urllib3 and requests all build on `http.client`, so they keep their own redirects, cookies, retries and exceptions.
"""

import io
import socket
from collections.abc import Buffer
from typing import Any

from . import fetch
from .operations import Operation, block, require_blocking

HTTPS_PORT = 443


class FetchSocket:
    """Carries one request, which it sends as soon as the last byte has been written."""

    def __init__(self, origin: str, timeout: float | None) -> None:
        self._origin = origin
        self._timeout = timeout
        self._unparsed = bytearray()
        self._request_line = ""
        self._headers: list[tuple[str, str]] = []
        self._body = bytearray()
        self._operation: Operation | None = None

    def settimeout(self, timeout: float | None) -> None:
        self._timeout = timeout

    def setsockopt(self, *_option: object) -> None:
        """The node sets the options of its own connections."""

    def close(self) -> None:
        """As with a real socket, the file from `makefile` stays open."""

    def sendall(self, data: Buffer) -> None:
        view = memoryview(data)
        if self._operation is not None:
            if view.nbytes > 0:
                raise fetch.FetchError("the request body is longer than its Content-Length header")
            return
        self._unparsed += view
        if self._parse_head() and self._parse_body():
            method, target, _version = self._request_line.split(" ")
            if not target.startswith(("/", "?", f"{self._origin}/")):
                raise fetch.FetchError(fetch.NO_PROXIES)
            require_blocking()
            self._operation = fetch.start(method, self._origin + target.removeprefix(self._origin), self._headers, self._body)
            self._body = bytearray()

    def makefile(self, _mode: str) -> io.BufferedReader[ResponseStream]:
        if self._operation is None:
            raise fetch.FetchError("the request body is shorter than its headers declare, so nothing was sent")
        return io.BufferedReader(ResponseStream(self._operation, self._timeout))

    def _parse_head(self) -> bool:
        if not self._request_line and b"\r\n\r\n" in self._unparsed:
            head, _, self._unparsed = self._unparsed.partition(b"\r\n\r\n")
            self._request_line, *lines = head.decode("latin-1").replace("\r\n ", " ").replace("\r\n\t", " ").split("\r\n")
            self._headers = [(name, value.strip(" \t")) for name, _, value in (line.partition(":") for line in lines)]
        return bool(self._request_line)

    def _parse_body(self) -> bool:
        headers = {name.lower(): value.lower() for name, value in self._headers}
        if "chunked" not in headers.get("transfer-encoding", ""):
            self._body += self._unparsed
            self._unparsed.clear()
            return len(self._body) >= int(headers.get("content-length", 0))
        while (line_end := self._unparsed.find(b"\r\n")) >= 0:
            size = int(self._unparsed[:line_end].partition(b";")[0], 16)
            end = line_end + 2 + size
            if len(self._unparsed) < end + 2:
                break
            if size == 0:
                return True
            self._body += self._unparsed[line_end + 2 : end]
            del self._unparsed[: end + 2]
        return False


class ResponseStream(io.RawIOBase):
    """A response in the HTTP/1.1 format, whose body ends with the stream."""

    def __init__(self, operation: Operation, timeout: float | None) -> None:
        self._operation = operation
        self._timeout = timeout
        self._response: fetch.Response | None = None
        self._unread = memoryview(b"")
        self._has_timed_out = False

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Buffer) -> int:
        while not self._unread:
            chunk = self._next_chunk()
            if chunk is None:
                return 0
            self._unread = memoryview(chunk)
        target = memoryview(buffer)
        length = min(len(target), len(self._unread))
        target[:length] = self._unread[:length]
        self._unread = self._unread[length:]
        return length

    def close(self) -> None:
        if self._response is not None and not self.closed:
            self._response.close()
        super().close()

    def _next_chunk(self) -> Any:
        if self._response is None:
            self._response = response = block(fetch.with_timeout(self._operation, self._timeout))
            lines = [f"HTTP/1.1 {response.status} {response.reason}", *map(": ".join, response.headers), "", ""]
            return "\r\n".join(lines).encode("latin-1", "replace")
        # The abandoned read takes the next chunk, so continuing would leave a gap.
        if self._has_timed_out:
            raise OSError("the response cannot be read after a timeout")
        try:
            return block(self._response.read(self._timeout))
        except TimeoutError:
            self._has_timed_out = True
            raise


def _check_tls_options(options: dict[str, Any]) -> None:
    """Takes the attributes of a connection of `http.client` or urllib3."""
    if options.get("cert_file") or fetch.has_client_certificate(options.get("_context") or options.get("ssl_context")):
        raise NotImplementedError(fetch.NO_CLIENT_CERTIFICATES)
    if options.get("assert_fingerprint"):
        raise NotImplementedError("assert_fingerprint is not available in this sandbox; the node verifies the certificate")


def _connect(connection: Any) -> None:
    if connection._tunnel_host:
        raise fetch.FetchError(fetch.NO_PROXIES)
    scheme = "https" if connection.default_port == HTTPS_PORT else "http"
    if scheme == "https":
        _check_tls_options(vars(connection))
    host = f"[{connection.host}]" if ":" in connection.host else connection.host
    port = "" if connection.port == connection.default_port else f":{connection.port}"
    timeout = connection.timeout if isinstance(connection.timeout, int | float | None) else socket.getdefaulttimeout()
    connection.sock = FetchSocket(f"{scheme}://{host}{port}", timeout)
    # The node verifies every certificate. Without this, urllib3 warns about an insecure request.
    connection.is_verified = True


def patch_http_client(module: Any) -> None:
    original_begin = module.HTTPResponse.begin

    def begin(response: Any) -> None:
        original_begin(response)
        if isinstance(getattr(response.fp, "raw", None), ResponseStream):
            response.will_close = True
            # Redacting a secret changes the body's length. The node itself reports a truncated body.
            if response.length != 0:
                response.length = None

    module.HTTPResponse.begin = begin
    module.HTTPConnection.connect = module.HTTPSConnection.connect = _connect


def patch_urllib(module: Any) -> None:
    original_open = module.AbstractHTTPHandler.do_open

    def do_open(*args: object, **options: object) -> object:
        # urllib expects connection failures while it sends, but ours arrive in place of the response.
        try:
            return original_open(*args, **options)
        except fetch.FetchError as error:
            raise module.URLError(error) from None

    module.AbstractHTTPHandler.do_open = do_open


def patch_urllib3(module: Any) -> None:
    original_getresponse = module.HTTPConnection.getresponse

    def getresponse(connection: Any) -> object:
        if connection._response_options is not None:
            connection._response_options = connection._response_options._replace(enforce_content_length=False)
        try:
            return original_getresponse(connection)
        except fetch.FetchError as error:
            if error.code in fetch.CONNECT_CODES:
                raise module.NewConnectionError(connection, str(error)) from None
            if error.code == "tls_failed":
                raise module.BaseSSLError(str(error)) from None
            raise

    module.HTTPConnection.getresponse = getresponse
    module.HTTPConnection.connect = module.HTTPSConnection.connect = _connect


def disable_browser_transport(module: Any) -> None:
    """urllib3's transport for browsers hides redirects, cookies and the reason of a denial."""
    module.inject_into_urllib3 = lambda: None
