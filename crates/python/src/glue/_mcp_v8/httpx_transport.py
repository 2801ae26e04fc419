"""Makes the default transports of httpx use `fetch`. Those of Pyodide's build hide redirects and the reason of a denial."""

import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from typing import Any

from . import fetch
from .operations import Operation, block, require_blocking

# All other codes mean that nothing was sent, or occur only while the body is read.
ERROR_NAMES = {
    "bytes_received_limit": "ReadError",
    "bytes_sent_limit": "WriteError",
    "connection_lost": "ReadError",
    "headers_limit": "RemoteProtocolError",
    "invalid_request": "LocalProtocolError",
    "outcome_unknown": "ReadError",
    "protocol_error": "RemoteProtocolError",
    "run_ended": "ReadError",
}


class ResponseBody:
    def __init__(self, response: fetch.Response, timeout: float | None) -> None:
        self._response = response
        self._timeout = timeout

    def __iter__(self) -> Iterator[bytes]:
        with _httpx_errors("ReadError"):
            while (chunk := block(self._response.read(self._timeout))) is not None:
                yield chunk

    async def __aiter__(self) -> AsyncIterator[bytes]:
        with _httpx_errors("ReadError"):
            while (chunk := await self._response.read(self._timeout)) is not None:
                yield chunk

    def close(self) -> None:
        self._response.close()

    async def aclose(self) -> None:
        self._response.close()


@contextmanager
def _httpx_errors(default_name: str) -> Iterator[None]:
    httpx = sys.modules["httpx"]
    try:
        yield
    except TimeoutError as error:
        raise httpx.ReadTimeout(str(error)) from None
    except fetch.FetchError as error:
        raise getattr(httpx, ERROR_NAMES.get(error.code, default_name))(str(error)) from error


def _timeout(request: Any) -> Any:
    return request.extensions.get("timeout", {}).get("read")


def patch_httpx(httpx: Any) -> None:
    body_type = type("ResponseBody", (ResponseBody, httpx.SyncByteStream, httpx.AsyncByteStream), {})

    def initialize(_transport: object, *_args: object, proxy: object = None, uds: object = None, **options: object) -> None:
        if proxy is not None or uds is not None:
            raise httpx.ProxyError(fetch.NO_PROXIES)
        if options.get("cert") or fetch.has_client_certificate(options.get("verify")):
            raise NotImplementedError(fetch.NO_CLIENT_CERTIFICATES)

    def start(request: Any, body: bytes) -> Operation:
        if request.url.scheme not in ("http", "https"):
            raise httpx.UnsupportedProtocol("the URL must start with http:// or https://")
        # httpx has already moved the URL's credentials to a header, and `fetch` rejects them.
        url = f"{request.url.scheme}://{request.url.netloc.decode()}{request.url.raw_path.decode()}"
        headers = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in request.headers.raw]
        return fetch.with_timeout(fetch.start(request.method, url, headers, body), _timeout(request))

    def convert(request: Any, response: fetch.Response) -> object:
        return httpx.Response(
            response.status,
            headers=[(name.encode("latin-1"), value.encode("latin-1")) for name, value in response.headers],
            stream=body_type(response, _timeout(request)),
            extensions={"reason_phrase": response.reason.encode()} if response.reason else {},
        )

    def handle_request(_transport: object, request: Any) -> object:
        require_blocking()
        with _httpx_errors("ConnectError"):
            return convert(request, block(start(request, request.read())))

    async def handle_async_request(_transport: object, request: Any) -> object:
        with _httpx_errors("ConnectError"):
            return convert(request, await start(request, await request.aread()))

    httpx.HTTPTransport.__init__ = httpx.AsyncHTTPTransport.__init__ = initialize
    httpx.HTTPTransport.handle_request = handle_request
    httpx.AsyncHTTPTransport.handle_async_request = handle_async_request
    # A build of httpx from another index would use the connection pool that `initialize` does not create.
    for name in "__enter__", "__exit__", "close":
        setattr(httpx.HTTPTransport, name, getattr(httpx.BaseTransport, name))
    for name in "__aenter__", "__aexit__", "aclose":
        setattr(httpx.AsyncHTTPTransport, name, getattr(httpx.AsyncBaseTransport, name))
