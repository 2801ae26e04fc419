"""The system under test: three nodes behind HAProxy, a scripted model, MCP servers, and two web services, one with approvals."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_SECS = 60
MARKUP = "<img src=x onerror=alert(1)>"
NODES = ("n1", "n2", "n3")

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


def wait_until(description, condition):
    deadline = time.monotonic() + TIMEOUT_SECS
    while not (value := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {description}"
        time.sleep(0.05)
    return value


def free_ports(count):
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [it.getsockname()[1] for it in sockets]


def is_ready(url):
    try:
        with urllib.request.urlopen(f"{url}/readyz", timeout=TIMEOUT_SECS):
            return True
    except OSError:
        return False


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

    def spawn(self, name, command, **options):
        log = self.enter_context((self.directory / f"{name}.log").open("w"))
        process = subprocess.Popen(command, **{"stdout": log, "stderr": log, "stdin": subprocess.DEVNULL, **options})
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def start_service(self):
        service = ThreadingHTTPServer(("127.0.0.1", 0), RecordingHandler)
        service.bodies = self.bodies
        threading.Thread(target=service.serve_forever, daemon=True).start()
        self.callback(service.server_close)
        self.callback(service.shutdown)
        return f"127.0.0.1:{service.server_port}"

    def start_single_node(self):
        """Starts a separate node without authentication or a model, and returns its process and URL."""
        [port] = free_ports(1)
        command = [self.program, "--http-port", str(port), "--directory-path", self.directory / "single", "--allow-net", self.open_host]
        node = self.spawn("single", command, env={"HOME": str(self.directory), "MCP_V8_VERIFY_STATES": "false"})
        url = f"http://127.0.0.1:{port}"
        wait_until("the single node", lambda: is_ready(url))
        return node, url

    def start(self):
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        self.project = self.directory / "projects" / "shop"
        self.project.mkdir(parents=True)
        (self.project / "cart.js").write_text("export function total(items) {\n  return items.length;\n}\n")

        self.bodies = []
        self.service_host, self.open_host = self.start_service(), self.start_service()

        model = self.spawn("model", [sys.executable, ROOT / "tests/models/standin.py"], stdout=subprocess.PIPE, text=True)
        self.model_url = self.enter_context(model.stdout).readline().strip()

        config = self.directory / "config.toml"
        config.write_text(f'[net.service]\nhosts = ["{self.service_host}"]\napprove = true\n[net.open]\nhosts = ["{self.open_host}"]\n')
        servers = {
            "shop": {"command": sys.executable, "args": [str(ROOT / "tests/tools/server.py"), str(self.directory)]},
            "missing": {"command": str(self.directory / MARKUP), "roles": ["admin"]},
        }
        (self.directory / "servers.json").write_text(json.dumps({"mcpServers": servers}))
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.directory),
            # A debug build would otherwise verify every state that it stores, which is slow.
            "MCP_V8_VERIFY_STATES": "false",
            "ANTHROPIC_BASE_URL": self.model_url,
            "ANTHROPIC_API_KEY": "stand-in-key",
            "PROJECTS_PATH": str(self.project.parent),
        }
        front_port, *ports = free_ports(1 + 2 * len(NODES))
        http_ports, cluster_ports = ports[: len(NODES)], ports[len(NODES) :]
        peers = ",".join(f"{name}=127.0.0.1:{port}" for name, port in zip(NODES, cluster_ports, strict=True))
        self.nodes, haproxy_config = {}, HAPROXY_CONFIG.format(port=front_port)
        for name, http_port, cluster_port in zip(NODES, http_ports, cluster_ports, strict=True):
            flags = ["--node-id", name, "--peers", peers, "--cluster-addr", f"127.0.0.1:{cluster_port}", "--http-port", str(http_port)]
            flags += ["--directory-path", self.directory / name, "--auth", "keys", "--config", config, "--runs-max", "8"]
            flags += ["--mcp-servers", self.directory / "servers.json"]
            # On a loaded machine, the default timeouts would replace nodes that are only slow.
            flags += ["--heartbeat-ms", "250", "--election-ms-min", "2500", "--election-ms-max", "4000", "--node-lease-secs", "15"]
            self.nodes[name] = self.spawn(name, [self.program, *flags], env=self.environment)
            haproxy_config += f"    server {name} 127.0.0.1:{http_port}\n"
        self.node_urls = [f"http://127.0.0.1:{port}" for port in http_ports]
        self.wait_for_nodes()

        (self.directory / "haproxy.cfg").write_text(haproxy_config)
        haproxy = shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin")
        assert haproxy, "install the Debian package haproxy"
        self.spawn("haproxy", [haproxy, "-db", "-n", "200", "-f", self.directory / "haproxy.cfg"])
        self.url = f"http://127.0.0.1:{front_port}"
        wait_until("the load balancer", lambda: is_ready(self.url))

        create_key = [self.program, "key", "create", "--endpoints", f"127.0.0.1:{cluster_ports[0]}"]
        roles = {"root": ["--role", "admin"], "alice": [], "guest": ["--role", "viewer", "--owner", "alice"]}
        roles |= {"newcomer": [], MARKUP: ["--owner", "team:data", "--expires", "90d"]}
        self.keys = {name: self.output_of([*create_key, name, *flags]) for name, flags in roles.items()}

    def wait_for_nodes(self):
        for (name, node), url in zip(self.nodes.items(), self.node_urls, strict=True):
            wait_until(name, lambda node=node, url=url: node.poll() is not None or is_ready(url))
            assert node.poll() is None, (self.directory / f"{name}.log").read_text()

    def kill_and_restart_nodes(self):
        for node in self.nodes.values():
            node.kill()
            node.wait()
        self.nodes = {name: self.spawn(name, node.args, env=self.environment) for name, node in self.nodes.items()}
        self.wait_for_nodes()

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
                with urllib.request.urlopen(request, timeout=TIMEOUT_SECS) as response:
                    return response.read() or b"null"
            except urllib.error.HTTPError as error:
                # With status 503, nothing was committed.
                assert error.code == 503, f"{route}: {error.code} {error.read().decode()}"
                return None

        return json.loads(wait_until(route, attempt))

    def control_model(self, path, body=None):
        with urllib.request.urlopen(self.model_url + path, json.dumps(body or {}).encode(), timeout=TIMEOUT_SECS):
            pass

    def wait_for_held_response(self):
        with urllib.request.urlopen(f"{self.model_url}/held?wait=1", timeout=TIMEOUT_SECS):
            pass
