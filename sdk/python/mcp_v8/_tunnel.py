"""Opens WebSockets to `http://` URLs through a proxy's tunnel. httpx would send a plain request, whose `Upgrade` proxies drop."""

from collections.abc import AsyncIterable, AsyncIterator, Mapping
from typing import Any, cast

import httpcore
import httpx

ROUTING_OPTIONS = ("cert", "http2", "limits", "mounts", "proxy", "trust_env", "verify")


class TunnelTransport(httpx.AsyncBaseTransport):
    """Takes the routes that a client with these options would take."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self._client = httpx.AsyncClient(**{name: options[name] for name in ROUTING_OPTIONS if name in options})

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        url = request.url
        if url.scheme != "http" or "Upgrade" not in request.headers:
            return await self._client.send(request, stream=True)
        target = url.netloc.decode() + ("" if url.port else ":80")
        opening = httpx.Request("CONNECT", url, headers={"Host": target}, extensions={**request.extensions, "target": target.encode()})
        tunnel = await self._client.send(opening, stream=True)
        if tunnel.is_success:
            return await _send_through(tunnel, request)
        await tunnel.aclose()
        # A proxy may pass `Upgrade` on instead. If it does not, the node rejects the handshake.
        response = await self._client.send(request, stream=True)
        if response.status_code != httpx.codes.BAD_REQUEST:
            return response
        await response.aclose()
        raise httpx.ProxyError(f"the proxy answered {tunnel.status_code} to CONNECT {target}; allow that port there, or set NO_PROXY")

    async def aclose(self) -> None:
        await self._client.aclose()


class _Body(httpx.AsyncByteStream):
    def __init__(self, response: httpcore.Response, tunnel: httpx.Response) -> None:
        self._response = response
        self._tunnel = tunnel

    async def __aiter__(self) -> AsyncIterator[bytes]:
        try:
            async for chunk in cast("AsyncIterable[bytes]", self._response.stream):
                yield chunk
        except (httpcore.NetworkError, httpcore.ProtocolError, httpcore.TimeoutException) as error:
            raise httpx.ReadError(repr(error)) from error

    async def aclose(self) -> None:
        await self._tunnel.aclose()


async def _send_through(tunnel: httpx.Response, request: httpx.Request) -> httpx.Response:
    url = httpcore.URL(str(request.url))
    connection = httpcore.AsyncHTTP11Connection(url.origin, tunnel.extensions["network_stream"])
    try:
        response = await connection.handle_async_request(
            httpcore.Request(request.method, url, headers=request.headers.raw, extensions=request.extensions)
        )
    except (httpcore.NetworkError, httpcore.ProtocolError, httpcore.TimeoutException) as error:
        await tunnel.aclose()
        raise httpx.ReadError(repr(error)) from error
    return httpx.Response(response.status, headers=response.headers, stream=_Body(response, tunnel), extensions=response.extensions)
