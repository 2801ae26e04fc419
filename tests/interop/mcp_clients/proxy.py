"""A load balancer that sends each request to the next running node, records it, and can cut its connection."""

import contextlib
import http.client
import itertools
import socket
from dataclasses import dataclass

from tests.harness.testbed import Node, wait_until

from .local_server import Handler, LocalServer

HOP_HEADERS = ("connection", "keep-alive")


@dataclass
class Exchange:
    node: Node
    headers: http.client.HTTPMessage
    body: bytes
    sockets: tuple[socket.socket, ...]
    # The part of the response's body that the client has been sent.
    response: bytes = b""

    def wait_for_event_id(self):
        wait_until("an event id in the response", lambda: any(line.startswith(b"id:") for line in self.response.splitlines()))

    def cut(self):
        for connection in self.sockets:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)


class RoundRobinProxy(LocalServer):
    def __init__(self, nodes):
        super().__init__(_ForwardingHandler)
        self.exchanges = []
        self._nodes = itertools.cycle(nodes)

    def next_node(self):
        return next(node for node in self._nodes if node.is_running())

    def exchange_with(self, text):
        """The first exchange whose request body contains the text."""
        return next(exchange for exchange in self.exchanges if text.encode() in exchange.body)


class _ForwardingHandler(Handler):
    def forward(self):
        node = self.server.next_node()
        with contextlib.closing(http.client.HTTPConnection(node.address)) as upstream:
            upstream.connect()
            exchange = Exchange(node, self.headers, self.read_body(), (self.connection, upstream.sock))
            self.server.exchanges.append(exchange)
            upstream.request(self.command, self.path, exchange.body or None, dict(self.headers))
            try:
                self.relay(upstream.getresponse(), exchange)
            except http.client.IncompleteRead:
                exchange.cut()

    def relay(self, response, exchange):
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in HOP_HEADERS:
                self.send_header(name, value)
        self.end_headers()
        while data := response.read1():
            self.wfile.write(b"%x\r\n%b\r\n" % (len(data), data) if response.chunked else data)
            exchange.response += data
        if response.chunked:
            self.wfile.write(b"0\r\n\r\n")

    do_GET = do_POST = do_DELETE = forward
