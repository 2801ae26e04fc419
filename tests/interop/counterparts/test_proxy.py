"""Squid, with Debian's configuration and a password, as the outbound proxy of docs/reference/network.md."""

import shutil
import sys
from base64 import b64encode
from pathlib import Path
from urllib.parse import quote, unquote

from tests.harness.conda_fixtures import conda_program
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.tcp_relay import TcpRelay
from tests.harness.testbed import ROOT

from .counterpart_case import CounterpartCase, Server

ORIGIN = [conda_program("node"), Path(__file__).with_name("origin.mjs"), npm_fixture("network")]
LOG = Path("/var/log/squid/access.log")
PASSWORD = "made-up@p#ss/word"
ECHO = """await new Promise(resolve => {
  const socket = new WebSocket(input);
  socket.onopen = () => socket.send("echo");
  socket.onmessage = event => { socket.close(); resolve(event.data) };
  socket.onerror = event => resolve(event.error?.cause?.message ?? event.message);
})"""
STATUS = "await fetch(input).then(response => response.status, error => error.cause.message)"
FORWARD = """
import contextlib, logging, sys, httpx, mcp_v8
logging.basicConfig(stream=sys.stdout)
session = mcp_v8.connect(sys.argv[1], key=sys.argv[2], proxy=sys.argv[3]).session()
session.bash("python3 -m http.server 8000 &", keep_processes=True, check=True)
session.bash("until curl -s localhost:8000; do sleep 0.1; done", check=True)
with session.forward(8000) as forward, contextlib.suppress(httpx.TransportError):
    print(httpx.get(forward.url, timeout=60).status_code)
"""


class ProxyTests(CounterpartCase):
    def setUp(self):
        super().setUp()
        self.enterContext(Server(80, *ORIGIN))
        self.serve_https(api=80)
        # Squid gives up root.
        self.directory.chmod(0o755)
        LOG.parent.mkdir()
        self.addCleanup(shutil.rmtree, LOG.parent)
        shutil.chown(LOG.parent, "proxy")
        passwords = self.write("passwords", "node:" + self.output_of("openssl", "passwd", "-apr1", PASSWORD))
        config = f"""
            auth_param basic program /usr/lib/squid/basic_ncsa_auth {passwords}
            acl authenticated proxy_auth REQUIRED
            http_access deny !authenticated
            include /etc/squid/squid.conf
            pinger_enable off
            dns_nameservers 127.0.0.1
            pid_filename none
        """
        self.squid = self.enterContext(Server(3128, "squid", "-N", "-f", self.write("squid.conf", config)))

    def start_users(self, *flags, password=PASSWORD):
        proxies = dict.fromkeys(["HTTP_PROXY", "HTTPS_PROXY"], f"http://node:{password}@127.0.0.1:3128")
        # No rule allows the host's loopback address, so a request can succeed only through the proxy.
        return self.start_node_with_users("--allow-net=api.example.com", "--net-ca", self.certificate, *flags, environment=proxies)[1:]

    def test_requests_pass_before_and_after_a_restart(self):
        for user in self.start_users():
            for url in "http://api.example.com", "https://api.example.com":
                headers = user.result("(await fetch(input)).json()", input=url)
                self.assertNotIn("proxy-authorization", headers)
                post = "(await fetch(input, { method: 'POST', body: new Blob(['paid']).stream(), duplex: 'half' })).text()"
                self.assertEqual(user.result(post, input=url), "paid")
            self.squid.wait_until("Squid to log a request", lambda: "POST http://api.example.com/ node" in LOG.read_text())
            self.squid.restart()

    def test_websockets_need_a_port_that_allows_tunnels(self):
        ana, _ = self.start_users()
        self.assertEqual(ana.result(ECHO, input="wss://api.example.com"), "echo")
        self.assertRegex(ana.result(ECHO, input="ws://api.example.com"), "proxy.*403")
        self.assertRegex(ana.result(STATUS, input="https://api.example.com:8443"), "proxy.*403")

    def test_a_wrong_password_is_reported(self):
        ana, _ = self.start_users(password="wrong")
        self.assertRegex(ana.result(STATUS, input="https://api.example.com"), "proxy.*407")
        self.assertRegex(str(ana.result(STATUS, input="http://api.example.com")), "407")

    def test_error_pages_do_not_reveal_the_password(self):
        ana, _ = self.start_users()
        page = ana.result("(await fetch('http://api.example.com:8099')).text()")
        self.assertIn("ERR_CONNECT_FAIL", page)
        self.assertNotIn(b64encode(f"node:{PASSWORD}".encode()).decode(), unquote(page))

    def test_a_lost_response_is_in_doubt(self):
        ana, _ = self.start_users()
        run = ana.json("/api/exec", {"code": "(await fetch('http://api.example.com/drop', { method: 'POST', body: 'x' })).status"})
        self.assertEqual(run["result"], 502)
        self.assertIn("may have", str(run["warnings"]))

    def test_shell_commands_use_the_proxy(self):
        ana, _ = self.start_users("--allow-commands", "--config", self.write("node.toml", '[commands]\nallow-net = ["api.example.com"]'))
        for scheme in "http", "https":
            code = f"curl -sS --cacert tls.crt --data paid {scheme}://api.example.com"
            run = ana.json("/api/exec", {"language": "bash", "code": code, "files": {"tls.crt": self.certificate.read_text()}})
            self.assertEqual(run["output"].strip(), "paid")

    def test_the_python_library_forwards_through_a_tunnel(self):
        proxy = f"http://node:{quote(PASSWORD, safe='')}@127.0.0.1:3128"
        node, ana, _ = self.start_node_with_users("--allow-commands")
        # Squid allows tunnels only to port 443.
        self.enterContext(TcpRelay(node.port, "127.0.0.2", 443))
        for url, expected in ("http://127.0.0.2:443", "200"), (node.url, "the proxy answered 403 to CONNECT"):
            output = self.output_of(sys.executable, "-c", FORWARD, url, ana.token, proxy, PYTHONPATH=str(ROOT / "sdk/python"))
            self.assertIn(expected, output)
