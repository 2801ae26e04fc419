"""Connects `socket.socket` to the node's TCP connections, for the hosts that a `tcp://` entry or a login allows."""

import errno
import json
import os
import socket
from collections.abc import Buffer, Callable
from typing import Any
from weakref import WeakKeyDictionary

import _mcp_v8_bridge
from pyodide.ffi import to_js

from .operations import Failure, Operation, block, require_blocking

ERRORS_BY_CODE = {
    "ECONNREFUSED": errno.ECONNREFUSED,
    "ECONNRESET": errno.ECONNRESET,
    "EPIPE": errno.EPIPE,
    "ETIMEDOUT": errno.ETIMEDOUT,
    "network_denied": errno.EACCES,
    "login_failed": errno.ECONNREFUSED,
}
# TCP_KEEPIDLE, TCP_KEEPINTVL and TCP_KEEPCNT.
KEEPALIVE_TIMES = {4: "idle_secs", 5: "interval_secs", 6: "probes", 18: "user_timeout_ms"}
LOOPBACK = "127.0.0.1"

type Address = tuple[str, int]


class Stream:
    """One connection. It closes when the last socket that has it is closed or collected."""

    def __init__(self, hostname: str, address: Address) -> None:
        self.address = address
        self.handle = _mcp_v8_bridge.open_socket(hostname, address[1])
        self.unread = memoryview(b"")
        self.write_count = 0
        self._has_ended = False
        self._has_polled = False

    def __del__(self) -> None:
        self.handle.close()

    def wait(self, state: str, timeout: float | None) -> None:
        """Waits until the connection is "connected", "readable", "writable" or "secure", or has ended."""
        require_blocking()
        block(Operation("socketWait", state, self.handle).fail_after(timeout, TimeoutError("timed out")))

    def check(self) -> None:
        """Raises the error that has ended the connection, if there is one."""
        if (failure := _mcp_v8_bridge.socket_failure(self.handle)) is not None:
            raise _to_error(Failure.parse(failure))

    def has_failed(self) -> bool:
        return _mcp_v8_bridge.socket_failure(self.handle) is not None

    def is_readable(self) -> bool:
        if not self.unread and not self._has_ended and (chunk := self.handle.read()) is not None:
            self.unread = memoryview(chunk.to_bytes())
            self._has_ended = not self.unread
            self._has_polled = False
        return bool(self.unread) or self._has_ended

    def poll(self) -> bool:
        """Like `is_readable`. Input arrives only while code waits, so a loop of polls must wait briefly."""
        if not self.is_readable() and self._has_polled:
            block(Operation("timer", 1))
        self._has_polled = True
        return self.is_readable()

    def read(self, size: int, timeout: float | None, flags: int) -> memoryview:
        if (timeout == 0 or flags & getattr(socket, "MSG_DONTWAIT", 0)) and not self.poll():
            raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))
        while not self.is_readable():
            self.wait("readable", timeout)
        if not self.unread:
            self.check()
        data = self.unread[:size]
        if not flags & socket.MSG_PEEK:
            self.unread = self.unread[size:]
        return data

    def write(self, data: Buffer, timeout: float | None) -> int:
        view = memoryview(data).cast("B")
        self._has_polled = False
        self.write_count += 1
        outcome = self.handle.write(to_js(view))
        if outcome == "pending" and timeout != 0:
            self.wait("writable", timeout)
            self.check()
        elif outcome not in ("done", "pending"):
            self.check()
            raise OSError(ERRORS_BY_CODE[outcome], os.strerror(ERRORS_BY_CODE[outcome]))
        return len(view)


streams: WeakKeyDictionary[socket.socket, Stream] = WeakKeyDictionary()
# The connections of descriptors that `detach` has returned, until a socket adopts them.
_detached: dict[int, Stream] = {}
_options: WeakKeyDictionary[socket.socket, dict[tuple[int, int], object]] = WeakKeyDictionary()


def _to_error(failure: Failure) -> OSError:
    if failure.code in ("tls_failed", "certificate_rejected"):
        import ssl

        return (ssl.SSLError if failure.code == "tls_failed" else ssl.SSLCertVerificationError)(1, failure.message)
    if failure.code == "ENOTFOUND":
        return socket.gaierror(socket.EAI_NONAME, failure.message)
    return OSError(ERRORS_BY_CODE.get(failure.code or "", errno.ECONNABORTED), failure.message)


def _refusal(host: object, port: object = None) -> str:
    authority = f"[{host}]" if ":" in str(host) else host
    return (
        f"sockets to {host} are not available in this sandbox: start the server with --allow-net tcp://{authority}:{port or 'PORT'}; "
        "for HTTP, use urllib.request, requests or httpx"
    )


def _text(host: object) -> str:
    return host.decode() if isinstance(host, bytes | bytearray) else str(host or LOOPBACK)


def stream_of(sock: socket.socket) -> Stream:
    if (stream := streams.get(sock)) is None:
        number = errno.EBADF if sock.fileno() < 0 else errno.ENOTCONN
        raise OSError(number, os.strerror(number))
    return stream


def getaddrinfo(host: object, port: Any, family: int = 0, type: int = 0, proto: int = 0, flags: int = 0) -> list[Any]:
    """Only the node resolves names. The address here is a placeholder that leads back to its name."""
    name = _text(host)
    number = int(port or 0) if str(port or 0).isdigit() or isinstance(port, bytes) else socket.getservbyname(port)
    is_allowed = number == 0 or _mcp_v8_bridge.route_socket(name, number) is not None
    address = _mcp_v8_bridge.resolve_name(name) if is_allowed and type in (0, socket.SOCK_STREAM) else None
    if address is None:
        raise socket.gaierror(socket.EAI_FAIL, _refusal(name, number))
    return [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", (address, number))]


def gethostbyname(host: object) -> str:
    return str(getaddrinfo(host, 0)[0][4][0])


def connect(sock: socket.socket, address: Any) -> None:
    if sock.family not in (socket.AF_INET, socket.AF_INET6) or sock.type != socket.SOCK_STREAM:
        raise OSError(errno.ENOTSUP, "only TCP sockets are available in this sandbox")
    if sock in streams:
        raise OSError(errno.EISCONN, os.strerror(errno.EISCONN))
    host, port = _text(address[0]), address[1]
    if not 0 <= port <= 65535:
        raise OverflowError("connect(): port must be 0-65535.")
    if (hostname := _mcp_v8_bridge.route_socket(host, port)) is None:
        raise OSError(errno.ENOTSUP, _refusal(host, port))
    require_blocking()
    stream = Stream(hostname, (host, port))
    try:
        stream.wait("connected", sock.gettimeout() or None)
        stream.check()
    except BaseException:
        stream.handle.close()
        raise
    streams[sock] = stream
    _send_keepalive(sock)


def connect_ex(sock: socket.socket, address: Any) -> int:
    try:
        sock.connect(address)
    except OSError as error:
        # A port scan would otherwise report the sandbox's refusal as a closed port.
        if error.errno in (errno.ENOTSUP, errno.EACCES):
            raise
        return error.errno or errno.EAGAIN
    return 0


def recv(sock: socket.socket, size: int, flags: int = 0) -> bytes:
    if size < 0:
        raise ValueError("negative buffersize in recv")
    buffer = bytes(stream_of(sock).read(size, sock.gettimeout(), flags)) if size else b""
    while flags & socket.MSG_WAITALL and len(buffer) < size and (more := recv(sock, size - len(buffer))):
        buffer += more
    return buffer


def recv_into(sock: socket.socket, buffer: Buffer, nbytes: int = 0, flags: int = 0) -> int:
    target = memoryview(buffer).cast("B")
    if not 0 <= nbytes <= len(target):
        raise ValueError("buffer too small for requested bytes")
    data = recv(sock, nbytes or len(target), flags)
    target[: len(data)] = data
    return len(data)


def send(sock: socket.socket, data: Buffer, _flags: int = 0) -> int:
    return stream_of(sock).write(data, sock.gettimeout())


def sendall(sock: socket.socket, data: Buffer, _flags: int = 0) -> None:
    send(sock, data)


def shutdown(sock: socket.socket, how: int) -> None:
    stream = stream_of(sock)
    if how != socket.SHUT_RD:
        stream.handle.shutdown()


def setsockopt(sock: socket.socket, level: int, option: int, value: object, _length: int = 0) -> None:
    """The node applies the options for keepalive, and TCP_USER_TIMEOUT. The others are only remembered."""
    _options.setdefault(sock, {})[level, option] = value
    _send_keepalive(sock)


def _send_keepalive(sock: socket.socket) -> None:
    settings: dict[str, int] = {}
    for (level, option), value in _options.get(sock, {}).items():
        number = int.from_bytes(value, "little") if isinstance(value, bytes) else value
        if (level, option) == (socket.SOL_SOCKET, socket.SO_KEEPALIVE):
            settings["is_on"] = bool(number)
        elif level == socket.IPPROTO_TCP and option in KEEPALIVE_TIMES and isinstance(number, int):
            settings[KEEPALIVE_TIMES[option]] = number
    # Engines up to 0.7.0 lack the method.
    if settings and (stream := streams.get(sock)) is not None and hasattr(stream.handle, "setKeepalive"):
        stream.handle.setKeepalive(json.dumps(settings))


def getsockopt(sock: socket.socket, level: int, option: int, _length: int = 0) -> object:
    defaults = {(socket.SOL_SOCKET, socket.SO_TYPE): int(sock.type)}
    return _options.get(sock, {}).get((level, option), defaults.get((level, option), 0))


def patch_socket(module: Any) -> None:
    real_close, real_detach = module.socket._real_close, module.socket.detach
    real_dup, real_initialize = module.socket.dup, module.socket.__init__

    def close_stream(sock: socket.socket, *args: object) -> None:
        if (stream := streams.pop(sock, None)) is not None and stream not in (*streams.values(), *_detached.values()):
            stream.handle.close()
        real_close(sock, *args)

    def detach(sock: socket.socket) -> int:
        descriptor: int = real_detach(sock)
        if (stream := streams.pop(sock, None)) is not None:
            _detached[descriptor] = stream
        return descriptor

    def initialize(sock: socket.socket, family: int = -1, type: int = -1, proto: int = -1, fileno: int | None = None) -> None:
        if fileno is None or fileno not in _detached:
            real_initialize(sock, family, type, proto, fileno)
            return
        # CPython would ask the descriptor for these, which Emscripten cannot answer.
        real_initialize(sock, socket.AF_INET, socket.SOCK_STREAM, 0, fileno)
        streams[sock] = _detached.pop(fileno)

    def dup(sock: socket.socket) -> socket.socket:
        copy: socket.socket = real_dup(sock)
        if sock in streams:
            streams[copy] = streams[sock]
        return copy

    methods: list[Callable[..., object]] = [connect, connect_ex, recv, recv_into, send, sendall, shutdown, setsockopt, getsockopt]
    for method in methods:
        setattr(module.socket, method.__name__, method)
    module.socket._real_close = close_stream
    module.socket.detach, module.socket.dup, module.socket.__init__ = detach, dup, initialize
    module.socket.recvfrom = lambda sock, *args: (recv(sock, *args), None)
    module.socket.sendfile = module.socket._sendfile_use_send
    module.socket.getpeername = lambda sock: stream_of(sock).address
    module.socket.getsockname = lambda sock: (LOOPBACK if sock in streams else "0.0.0.0", 0)
    module.getaddrinfo = getaddrinfo
    module.gethostbyname = gethostbyname
    module.gethostbyname_ex = lambda host: (host, [], [gethostbyname(host)])
