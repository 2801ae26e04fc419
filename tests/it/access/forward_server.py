"""A server for the tests of forwarding. A connection's first byte selects what it does."""

import contextlib
import os
import socket
import socketserver
from pathlib import Path


class Handler(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        peer: socket.socket = self.request
        mode = peer.recv(1)
        with contextlib.suppress(ConnectionError):
            # Echo, and sign off after the client's end.
            if mode == b"e":
                while chunk := peer.recv(1 << 16):
                    peer.sendall(chunk)
                peer.sendall(b"bye")
            # Half-close first, and count what still arrives.
            elif mode == b"h":
                peer.sendall(b"hello")
                peer.shutdown(socket.SHUT_WR)
                Path("/tmp/count").write_text(str(sum(map(len, iter(lambda: peer.recv(1 << 16), b"")))))
            # Flood the client.
            while mode == b"f":
                peer.sendall(bytes(1 << 16))


class Server(socketserver.ThreadingTCPServer):
    request_queue_size = 128
    allow_reuse_address = True


server = Server(("127.0.0.1", 8000), Handler)
# The command ends once the server listens.
if os.fork() == 0:
    server.serve_forever()
