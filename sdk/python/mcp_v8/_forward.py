"""Listens on a local port, and passes each connection to a port of a session."""

import contextlib
import errno
import functools
import logging
import os
import socket
import struct
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from typing import Any

import anyio
import anyio.from_thread
import httpx

from ._modes import Async, Spawn
from ._proxies import describe_route
from ._transport import POLL_TIMEOUT, Transport
from ._tunnel import TunnelTransport
from ._websocket import MESSAGE_BYTES_MAX, AbortedError, WebSocket, handshake_headers
from .errors import Error, OutcomeUnknownError, UnavailableError

CONNECTIONS_MAX = 512
FREE_PORT_ATTEMPTS = 16
ACCEPT_PAUSE_SECS = 0.1
LINGER_FORMAT = "HH" if os.name == "nt" else "ii"

logger = logging.getLogger("mcp_v8")


@dataclass(frozen=True)
class Forward:
    """A local port that leads to a port of a session."""

    port: int

    @property
    def url(self) -> str:
        # Some development servers refuse their hot-reload socket to the origin 127.0.0.1.
        return f"http://localhost:{self.port}"


class Forwarder:
    """Forwards one port. Both directions of a connection need concurrent I/O, so this is asynchronous in either mode."""

    def __init__(self, transport: Transport[Any], session_path: str, session_id: str, port: int, local_port: int) -> None:
        if not (0 < port < 1 << 16 and 0 <= local_port < 1 << 16):
            raise ValueError("a port must be from 1 to 65535; a local_port of 0 selects a free one")
        self._client_transport = transport
        self._session_path = session_path
        self._session_id = session_id
        self._port = port
        self._local_port = local_port

    @contextlib.contextmanager
    def serve_in_thread(self) -> Iterator[Forward]:
        with anyio.from_thread.start_blocking_portal() as portal, portal.wrap_async_context_manager(self.serve()) as forward:
            yield forward

    @contextlib.asynccontextmanager
    async def serve(self) -> AsyncIterator[Forward]:
        async with self._own_transport() as transport:
            # Raises for a refused key, a deleted session, or a node that cannot forward.
            await transport.get(f"{self._session_path}/processes", session_id=self._session_id)
            slots = anyio.Semaphore(CONNECTIONS_MAX)
            with contextlib.ExitStack() as cleanup:
                listeners = [cleanup.enter_context(listener) for listener in _listen(self._local_port)]
                async with transport.mode.jobs(cancel_at_exit=True) as spawn:
                    for listener in listeners:
                        await spawn(functools.partial(self._accept, transport, listener, slots, spawn))
                    yield Forward(listeners[0].getsockname()[1])

    @contextlib.asynccontextmanager
    async def _own_transport(self) -> AsyncIterator[Transport[Async]]:
        """Yields a transport whose connections do not count towards the client's pool."""
        client = self._client_transport
        options = client.mode.connections.options
        if options.get("transport") or any((options.get("mounts") or {}).values()):
            if not isinstance(client.mode, Async):
                raise Error("forward() cannot use a blocking `transport` or `mounts`; use connect_async, or a client without them")
            yield client
            return
        overrides = {"http2": False, "limits": httpx.Limits(max_connections=None, max_keepalive_connections=0)}
        if not isinstance(client.mode, Async):
            options = {**options, "event_hooks": None}
        options = {**options, **overrides}
        if any(url.startswith("http:") and describe_route(url, options) != url for url in client.urls):
            options |= {"transport": TunnelTransport(options), "proxy": None, "mounts": None}
        transport = Transport(Async(**options), client.urls, client.retry_secs, client.local)
        transport.node = client.node
        try:
            yield transport
        finally:
            await transport.mode.shield(transport.mode.close)

    async def _accept(self, transport: Transport[Async], listener: socket.socket, slots: anyio.Semaphore, spawn: Spawn) -> None:
        listener.setblocking(False)
        while True:
            await anyio.wait_readable(listener)
            await slots.acquire()
            try:
                connection, _ = listener.accept()
            except OSError as error:
                slots.release()
                logger.warning("can't accept a connection for port %d: %s", self._port, error)
                await anyio.sleep(ACCEPT_PAUSE_SECS)
            else:
                await spawn(functools.partial(self._serve_connection, transport, connection, slots))

    async def _serve_connection(self, transport: Transport[Async], connection: socket.socket, slots: anyio.Semaphore) -> None:
        try:
            # Any ending but a complete one resets the connection, so that the client cannot mistake it for the end of the data.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack(LINGER_FORMAT, 1, 0))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.setblocking(False)
            async with contextlib.AsyncExitStack() as cleanup:
                websocket = await self._open(transport, cleanup)
                async with transport.mode.jobs(cancel_at_exit=True) as spawn:
                    await spawn(functools.partial(_upload, connection, websocket))
                    await _download(websocket, connection)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack(LINGER_FORMAT, 0, 0))
        except (Error, AbortedError) as error:
            logger.warning("a connection to port %d failed: %s", self._port, error)
        except OSError as error:
            # Browsers often abandon their connections.
            logger.debug("a client of port %d disconnected: %s", self._port, error)
        finally:
            connection.close()
            slots.release()

    async def _open(self, transport: Transport[Async], cleanup: contextlib.AsyncExitStack) -> WebSocket:
        """Tries each node once."""
        route = f"{self._session_path}/ports/{self._port}"
        query = {"session_id": self._session_id}
        attempts_left = len(transport.urls)
        while True:
            node = transport.node
            request = transport.open("GET", route, query=query, headers=handshake_headers(), timeout=POLL_TIMEOUT)
            try:
                response = await cleanup.enter_async_context(request)
            except (UnavailableError, OutcomeUnknownError):
                transport.node = (node + 1) % len(transport.urls)
                attempts_left -= 1
                if not attempts_left:
                    raise
            else:
                if response.status_code != httpx.codes.SWITCHING_PROTOCOLS or "network_stream" not in response.extensions:
                    raise AbortedError("the connection was not upgraded; proxies and the httpx transport must support WebSockets")
                return WebSocket(response.extensions["network_stream"])


def _listen(port: int) -> list[socket.socket]:
    """Listens on 127.0.0.1, and on ::1 if the machine has that address."""
    attempts_left = 1 if port else FREE_PORT_ATTEMPTS
    while True:
        ipv4 = socket.create_server(("127.0.0.1", port))
        try:
            return [ipv4, socket.create_server(("::1", ipv4.getsockname()[1]), family=socket.AF_INET6)]
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                return [ipv4]
            # `localhost` could lead to the other program.
            ipv4.close()
            attempts_left -= 1
            if not attempts_left:
                raise


async def _upload(connection: socket.socket, websocket: WebSocket) -> None:
    while True:
        await anyio.wait_readable(connection)
        with contextlib.suppress(BlockingIOError):
            chunk = connection.recv(MESSAGE_BYTES_MAX)
            await websocket.send(chunk)
            if not chunk:
                return


async def _download(websocket: WebSocket, connection: socket.socket) -> None:
    """Returns once the node has confirmed that both directions are complete."""
    while chunk := await websocket.receive():
        unsent = memoryview(chunk)
        while unsent:
            try:
                unsent = unsent[connection.send(unsent) :]
            except BlockingIOError:
                await anyio.wait_writable(connection)
    if chunk is None:
        raise AbortedError("the WebSocket was closed before the end of its data")
    connection.shutdown(socket.SHUT_WR)
    if await websocket.receive() is not None:
        raise AbortedError("a message followed the end of the data")
