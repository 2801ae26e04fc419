"""A TCP forwarder from the hub's bridge to a port on its loopback interface."""

import contextlib
import select
import socket
import struct
from collections.abc import Iterator
from typing import Literal

from ..network import HUB_ADDRESS
from ..timing import spawn
from .throttle import Throttle

Cut = Literal["reset", "silence"]
CUTS: tuple[Cut, ...] = ("reset", "silence")
POLL_SECS = 0.2
DRAIN_SECS_MAX = 10
CHUNK_BYTES = 1 << 18


class Relay:
    def __init__(self, target_port: int) -> None:
        self.target_port = target_port
        self.fault: Cut | None = None
        self.throttle: Throttle | None = None
        self.listener = socket.create_server((HUB_ADDRESS, 0))
        self.url = f"http://{HUB_ADDRESS}:{self.listener.getsockname()[1]}"
        spawn(self.accept)

    @contextlib.contextmanager
    def cut(self, fault: Cut) -> Iterator[None]:
        """Affects both open and new connections."""
        self.fault = fault
        try:
            yield
        finally:
            self.fault = None

    def accept(self) -> None:
        while True:
            spawn(self.forward, self.listener.accept()[0])

    def forward(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", self.target_port)) as server:
            peers = {client: server, server: client}
            for connection in peers:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            has_lost_data = False
            while True:
                readable, _, _ = select.select(list(peers), [], [], POLL_SECS)
                fault = self.fault
                # A stream with a gap cannot continue after the silence.
                if fault == "reset" or (has_lost_data and not fault):
                    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    return
                for source in readable:
                    data = source.recv(CHUNK_BYTES)
                    if not data and (source is client or not fault):
                        return
                    throttle = self.throttle
                    if source is client and throttle and (response := throttle.refusal(data)):
                        refuse(client, response)
                        return
                    if not fault:
                        peers[source].sendall(data)
                        continue
                    has_lost_data = True
                    # The client must not learn that the server has closed an idle connection.
                    if not data:
                        del peers[server]


def refuse(client: socket.socket, response: bytes) -> None:
    """Reads the rest of the request after responding, because closing a socket with unread data would reset it."""
    client.sendall(response)
    client.settimeout(DRAIN_SECS_MAX)
    while client.recv(CHUNK_BYTES):
        pass
