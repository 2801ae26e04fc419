"""The WebSocket of a forwarded connection, on a connection that httpx has upgraded."""

import base64
import contextlib
import os
from typing import Protocol

import anyio
from wsproto.connection import CLIENT, Connection
from wsproto.events import BytesMessage, CloseConnection, Event, Ping, TextMessage
from wsproto.frame_protocol import CloseReason

MESSAGE_BYTES_MAX = 64 << 10


class NetworkStream(Protocol):
    async def read(self, max_bytes: int) -> bytes: ...
    async def write(self, buffer: bytes) -> None: ...


class AbortedError(Exception):
    """The WebSocket ended before everything was delivered."""


def handshake_headers() -> dict[str, str]:
    key = base64.b64encode(os.urandom(16)).decode()
    return {"Connection": "upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": key}


class WebSocket:
    """One task may send while another receives."""

    def __init__(self, stream: NetworkStream) -> None:
        self._stream = stream
        self._connection = Connection(CLIENT)
        self._write_lock = anyio.Lock()

    async def send(self, payload: bytes) -> None:
        await self._write(BytesMessage(payload))

    async def receive(self) -> bytes | None:
        """Returns the next message, or None once the node has closed the WebSocket normally."""
        message = b""
        while True:
            match event := await self._read():
                case BytesMessage():
                    message += event.data
                    if len(message) > MESSAGE_BYTES_MAX:
                        raise AbortedError(f"a message has more than {MESSAGE_BYTES_MAX} bytes")
                    if event.message_finished:
                        return message
                # Waiting for a blocked write would stop this direction too.
                case Ping() if not self._write_lock.locked():
                    await self._write(event.response())
                case CloseConnection(code=CloseReason.NORMAL_CLOSURE):
                    await self._write(event.response())
                    return None
                case CloseConnection():
                    raise AbortedError(event.reason or "the WebSocket was closed")
                case TextMessage():
                    raise AbortedError("the WebSocket has an unexpected text message")

    async def _write(self, event: Event) -> None:
        """A failure is left to `receive`, which may still find the node's reason."""
        async with self._write_lock:
            with contextlib.suppress(Exception):
                await self._stream.write(self._connection.send(event))

    async def _read(self) -> Event:
        while (event := next(self._connection.events(), None)) is None:
            try:
                chunk = await self._stream.read(MESSAGE_BYTES_MAX)
            except Exception as error:
                raise AbortedError(f"lost the connection to the node: {error!r}") from error
            if not chunk:
                raise AbortedError("lost the connection to the node")
            self._connection.receive_data(chunk)
        return event
