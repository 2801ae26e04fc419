"""The system under test: three nodes behind HAProxy, a scripted model, MCP servers, and two web services, one with approvals."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.harness.testbed import ROOT, Cluster, Process, ScriptedModel, reserve_port, responds, wait_until

TIMEOUT_SECS = 60
MARKUP = "<img src=x onerror=alert(1)>"
# The browser competes with the nodes for the CPUs.
TIMING = ("--heartbeat-ms=250", "--election-ms-min=2500", "--election-ms-max=4000", "--node-lease-secs=15")
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))

# `balance first` sends every request to the first node that is ready, so a test knows which node serves a stream.
HAPROXY_CONFIG = """
defaults
    mode http
    timeout connect 2s
    timeout client 10m
    timeout server 10m
    option redispatch 1
    retries 3
listen nodes
    bind 127.0.0.1:{port}
    balance first
    option httpchk GET /readyz
    default-server check inter 250ms fastinter 250ms fall 1 rise 1
    timeout check 10s
"""


class RecordingHandler(BaseHTTPRequestHandler):
    """Records each body. At the path `/lossy`, the first request with a given body gets no response."""

    def do_GET(self):
        self.send_response(204)
        self.end_headers()

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.server.bodies.append(body)
        if self.path == "/lossy" and self.server.bodies.count(body) == 1:
            # Wait until the node closes the connection.
            with contextlib.suppress(OSError):
                self.rfile.read()
            return
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class Deployment(contextlib.ExitStack):
    def __init__(self, program):
        super().__init__()
        self.program = program

    def start_service(self):
        service = ThreadingHTTPServer(("127.0.0.1", 0), RecordingHandler)
        service.bodies = self.bodies
        threading.Thread(target=service.serve_forever, daemon=True).start()
        self.callback(service.server_close)
        self.callback(service.shutdown)
        return f"127.0.0.1:{service.server_port}"

    def start(self):
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        self.project = self.directory / "projects" / "shop"
        self.project.mkdir(parents=True)
        (self.project / "cart.js").write_text("export function total(items) {\n  return items.length;\n}\n")

        self.bodies = []
        self.service_host, self.open_host = self.start_service(), self.start_service()

        self.model = self.enter_context(ScriptedModel())

        config = self.directory / "config.toml"
        config.write_text(f'[net.service]\nhosts = ["{self.service_host}"]\napprove = true\n[net.open]\nhosts = ["{self.open_host}"]\n')
        servers = {
            "shop": {"command": sys.executable, "args": [str(ROOT / "tests/harness/mcp_servers/server.py"), str(self.directory)]},
            "missing": {"command": str(self.directory / MARKUP), "roles": ["admin"]},
        }
        (self.directory / "servers.json").write_text(json.dumps({"mcpServers": servers}))
        flags = ["--auth=keys", "--runs-max=8", "--config", config, "--mcp-servers", self.directory / "servers.json"]
        environment = {**self.model.node_environment, "PROJECTS_PATH": str(self.project.parent)}
        self.cluster = self.enter_context(Cluster(self.program, *flags, timing=TIMING, environment=environment))
        self.node_urls = [node.url for node in self.cluster.nodes]
        self.url = self.start_load_balancer()

        roles = {"root": ["--role", "admin"], "alice": [], "guest": ["--role", "viewer", "--owner", "alice"]}
        roles |= {"newcomer": [], MARKUP: ["--owner", "team:data", "--expires", "90d"]}
        self.keys = {name: self.cluster.create_key(name, *flags) for name, flags in roles.items()}

    def start_load_balancer(self):
        haproxy = shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin")
        assert haproxy, "install the Debian package haproxy"
        port = reserve_port()
        backends = "".join(f"    server {node.name} {node.address}\n" for node in self.cluster.nodes)
        config = self.directory / "haproxy.cfg"
        config.write_text(HAPROXY_CONFIG.format(port=port) + backends)
        balancer = self.enter_context(Process(haproxy, "-db", "-n", "200", "-f", config))
        balancer.wait_until("the load balancer", lambda: responds(port, "/readyz"))
        return f"http://127.0.0.1:{port}"

    def output_of(self, command, **options):
        finished = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECS, check=False, **options)
        assert finished.returncode == 0, finished.stderr
        return finished.stdout.strip()

    def api(self, user, route, body=None):
        """Sends a request such as `GET /api/me`. Bytes are sent as they are, and any other body as JSON."""
        method, path = route.split(" ")
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        headers = {"Authorization": f"Bearer {self.keys[user]}", "Content-Type": "application/json"}
        request = urllib.request.Request(self.url + path, data, headers, method=method)

        def attempt():
            try:
                with OPENER.open(request, timeout=TIMEOUT_SECS) as response:
                    return response.read() or b"null"
            except urllib.error.HTTPError as error:
                # With status 503, nothing was committed.
                assert error.code == 503, f"{route}: {error.code} {error.read().decode()}"
                return None

        return json.loads(wait_until(route, attempt))

    def control_model(self, path, body=None):
        with OPENER.open(self.model.url + path, json.dumps(body or {}).encode(), timeout=TIMEOUT_SECS):
            pass

    def wait_for_held_response(self):
        with OPENER.open(f"{self.model.url}/held?wait=1", timeout=TIMEOUT_SECS):
            pass
