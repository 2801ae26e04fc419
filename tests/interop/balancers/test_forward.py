"""`mcp-v8 session forward` through each load balancer."""

import os
import subprocess
import unittest
import urllib.request

from tests.harness.testbed import TIMEOUT_SECS, Node

from .balancers import BALANCER_TYPES, Ports

FILE_BYTES = 4 << 20
SERVER = f"""head -c {FILE_BYTES} /dev/zero >/tmp/large
python3 -m http.server 8000 --directory /tmp &
until (: </dev/tcp/127.0.0.1/8000) 2>/dev/null; do sleep 0.1; done"""


class ForwardTest(unittest.TestCase):
    def test_websockets_pass(self) -> None:
        program = os.environ["PROGRAM"]
        node = self.enterContext(Node(program, "--allow-commands", "--allow-anonymous", environment={"PATH": os.environ["PATH"]}))
        start = [program, "exec", "--url", node.url, "--session=app", "--language=bash", "--keep-processes", SERVER]
        subprocess.run(start, check=True, timeout=TIMEOUT_SECS)
        backends = dict.fromkeys(["n1", "n2", "n3"], Ports(node.port, node.port))
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for balancer_type in BALANCER_TYPES:
            with self.subTest(balancer_type.__name__), balancer_type(backends) as balancer:
                balancer.wait_ready()
                command = [program, "session", "forward", "--url", balancer.url, "app", "0:8000"]
                with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as forwarder:
                    try:
                        assert forwarder.stdout
                        with opener.open(f"{forwarder.stdout.readline().strip()}/large", timeout=TIMEOUT_SECS) as response:
                            self.assertEqual(len(response.read()), FILE_BYTES)
                    finally:
                        forwarder.kill()
