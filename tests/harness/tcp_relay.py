"""A TCP relay in front of a loopback server, which counts and cuts the connections to it."""

import contextlib
import socket
import socketserver
import threading
from typing import Self

PIECE_BYTES_MAX = 1 << 16


class TcpRelay(socketserver.ThreadingTCPServer):
    """Gives a server another address, and so another network rule. While `drops_replies` is set, clients receive nothing."""

    daemon_threads = True
    allow_reuse_address = True
    request_queue_size = 128

    def __init__(self, upstream_port: int, host: str = "127.0.0.1", port: int = 0) -> None:
        super().__init__((host, port), _Forwarder)
        self.upstream_port = upstream_port
        self.port: int = self.socket.getsockname()[1]
        self.address = f"{host}:{self.port}"
        self.entry = f"tcp://{self.address}"
        self.drops_replies = False
        self.accepted = 0
        self.clients: set[socket.socket] = set()
        self.lock = threading.Lock()

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()
        return self

    def __exit__(self, *_details: object) -> None:
        self.shutdown()
        self.cut()
        self.server_close()

    def cut(self) -> int:
        """Ends all open connections, and returns their number."""
        with self.lock:
            for client in self.clients:
                _shut_down(client)
            return len(self.clients)


def _shut_down(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


class _Forwarder(socketserver.BaseRequestHandler):
    server: TcpRelay

    def handle(self) -> None:
        with self.server.lock:
            self.server.accepted += 1
            self.server.clients.add(self.request)
        try:
            with socket.create_connection(("127.0.0.1", self.server.upstream_port)) as upstream:
                replies = threading.Thread(target=self.copy, args=(upstream, self.request), daemon=True)
                replies.start()
                self.copy(self.request, upstream)
                replies.join()
        finally:
            with self.server.lock:
                self.server.clients.remove(self.request)

    def copy(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while piece := source.recv(PIECE_BYTES_MAX):
                if not (target is self.request and self.server.drops_replies):
                    target.sendall(piece)
        _shut_down(target)
