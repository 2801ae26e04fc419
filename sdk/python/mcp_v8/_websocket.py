"""The client's side of RFC 6455, as far as a forwarded connection needs it, on a connection that httpx has upgraded."""

import base64
import contextlib
import os
import struct
from typing import Protocol

import anyio

MESSAGE_BYTES_MAX = 64 << 10
CONTINUATION, BINARY, CLOSE, PING, PONG = 0, 2, 8, 9, 10
NORMAL_CLOSURE = struct.pack("!H", 1000)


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
        self._unread = bytearray()
        self._write_lock = anyio.Lock()

    async def send(self, payload: bytes, opcode: int = BINARY) -> None:
        """A failure is left to `receive`, which may still find the node's reason."""
        size = len(payload)
        if size < 126:
            length = struct.pack("!B", 0x80 | size)
        elif size < 1 << 16:
            length = struct.pack("!BH", 0x80 | 126, size)
        else:
            length = struct.pack("!BQ", 0x80 | 127, size)
        mask = os.urandom(4)
        masked = int.from_bytes(payload) ^ int.from_bytes((mask * (size // 4 + 1))[:size])
        async with self._write_lock:
            with contextlib.suppress(Exception):
                await self._stream.write(bytes([0x80 | opcode]) + length + mask + masked.to_bytes(size))

    async def receive(self) -> bytes | None:
        """Returns the next message, or None once the node has closed the WebSocket normally."""
        message = b""
        while True:
            flags, size = await self._read(2)
            if size >= 126:
                size = int.from_bytes(await self._read(2 if size == 126 else 8))
            if len(message) + size > MESSAGE_BYTES_MAX:
                raise AbortedError(f"a message has more than {MESSAGE_BYTES_MAX} bytes")
            payload = await self._read(size)
            opcode = flags & 0x0F
            if opcode in (BINARY, CONTINUATION):
                message += payload
                if flags & 0x80:
                    return message
            elif opcode == PING:
                # Waiting for a blocked write would stop this direction too.
                if not self._write_lock.locked():
                    await self.send(payload, PONG)
            elif opcode == CLOSE and payload.startswith(NORMAL_CLOSURE):
                await self.send(NORMAL_CLOSURE, CLOSE)
                return None
            elif opcode == CLOSE:
                raise AbortedError(payload[2:].decode(errors="replace") or "the WebSocket was closed")
            elif opcode != PONG:
                raise AbortedError(f"the WebSocket has a frame with the unexpected opcode {opcode}")

    async def _read(self, size: int) -> bytes:
        while len(self._unread) < size:
            try:
                chunk = await self._stream.read(MESSAGE_BYTES_MAX)
            except Exception as error:
                raise AbortedError(f"lost the connection to the node: {error!r}") from error
            if not chunk:
                raise AbortedError("lost the connection to the node")
            self._unread += chunk
        data = bytes(self._unread[:size])
        del self._unread[:size]
        return data
