"""The retry rules, against stubs that pass their health checks. A real node would leave the rotation too soon to test them."""

import contextlib
import itertools
import unittest
import uuid
from http.client import HTTPConnection

from tests.harness.testbed import reserve_port, wait_until

from .balancers import BALANCER_TYPES, HAProxy, Ports, Traefik
from .traffic import MIB, RETRY_AFTER, Client, Recorder

CLIENT = Client("unused")
# Enough for round robin to start at every node.
ROUNDS = 5


class Retries(unittest.TestCase):
    def setUp(self) -> None:
        self.stubs = [self.enterContext(Recorder()) for _ in range(3)]
        first, second, third = (stub.server_port for stub in self.stubs)
        # The SSE port of n2 refuses connections.
        backends = {"n1": Ports(first, first), "n2": Ports(second, reserve_port()), "n3": Ports(third, third)}
        self.balancers = [self.enterContext(kind(backends)) for kind in BALANCER_TYPES]

    def test_503_and_refused_connections_are_retried(self) -> None:
        self.stubs[0].status = 503
        for balancer, method in itertools.product(self.balancers, ("POST", "PUT")):
            size = 8000 if isinstance(balancer, HAProxy) else 3 * MIB
            with self.subTest(balancer.name, method=method):
                for url in [balancer.url, balancer.sse_url] * ROUNDS:
                    self.assertEqual(CLIENT.send(method, f"{url}/a?b", bytes(size)).json(), {"path": "/a?b", "size": size})

    def test_a_received_write_is_never_resent(self) -> None:
        # With 503, the connection is lost during a retry.
        for first_status, balancer, method in itertools.product((503, None), self.balancers, ("POST", "PUT", "DELETE")):
            for stub, status in zip(self.stubs, (first_status, None, None), strict=True):
                stub.status = status
            with self.subTest(balancer.name, method=method, first_status=first_status):
                for url in [balancer.url, balancer.sse_url] * ROUNDS:
                    path = f"/{uuid.uuid4()}"
                    reply = CLIENT.send(method, url + path, b"body")
                    received = sum(stub.paths.count(path) for stub in self.stubs if stub.status is None)
                    self.assertEqual((reply.status, received), (502, 1))

    def test_errors_reach_the_client_and_cause_no_outage(self) -> None:
        for balancer, status in itertools.product(self.balancers, (502, 504, 503, 200)):
            for stub in self.stubs:
                stub.status = status
            with self.subTest(balancer.name, status=status):
                reply = CLIENT.send("POST", f"{balancer.url}/a", b"body")
                self.assertEqual((reply.status, reply.body), (status, b'{"path": "/a", "size": 4}'))

    def test_429_reaches_the_client_and_its_node_stays_in_the_rotation(self) -> None:
        self.stubs[0].status = 429
        for balancer, method in itertools.product(self.balancers, ("GET", "POST", "PUT")):
            with self.subTest(balancer.name, method=method):
                refusals = 0
                for _ in range(ROUNDS * len(self.stubs)):
                    path = f"/{uuid.uuid4()}"
                    reply = CLIENT.send(method, balancer.url + path, None if method == "GET" else b"body")
                    [receiver] = [stub for stub in self.stubs for received in stub.paths if received == path]
                    self.assertEqual((reply.status, reply.headers["Retry-After"]), (receiver.status, RETRY_AFTER))
                    refusals += reply.status == 429
                # Traefik's order varies between rounds.
                self.assertAlmostEqual(refusals, ROUNDS, delta=1)

    def test_the_node_learns_that_a_client_has_left(self) -> None:
        for balancer in self.balancers:
            with self.subTest(balancer.name):
                path = f"/unanswered/{uuid.uuid4()}"
                with contextlib.closing(HTTPConnection("127.0.0.1", balancer.ports.http)) as connection:
                    connection.request("POST", path, b"body")
                    wait_until("the request", lambda path=path: any(path in stub.paths for stub in self.stubs))
                wait_until("its end", lambda path=path: any(path in stub.abandoned_paths for stub in self.stubs), timeout_secs=20)

    def test_uploads_may_exceed_the_retry_buffer(self) -> None:
        size = 40 * MIB
        for balancer, body in itertools.product(self.balancers, (bytes(size), [bytes(size)])):
            with self.subTest(balancer.name, chunked=isinstance(body, list)):
                self.assertEqual(CLIENT.send("PUT", f"{balancer.url}/a", body).json()["size"], size)

    def test_paths_are_not_normalized(self) -> None:
        for balancer, path in itertools.product(self.balancers, ("/files//tmp/a", "/files/%2Ftmp%2Fa%20%25%3F%23?b=%26")):
            with self.subTest(balancer.name, path=path):
                self.assertEqual(CLIENT.send("GET", f"http://127.0.0.1:{balancer.ports.http}{path}").json()["path"], path)
                # The manual warns that Traefik merges slashes when it strips a prefix.
                expected = path.replace("//", "/") if isinstance(balancer, Traefik) else path
                self.assertEqual(CLIENT.send("GET", balancer.url + path).json()["path"], expected)
