"""What the tests with third-party servers share: a node with two users, and HTTPS for the manual's host names."""

import os
import shlex
import socket
import ssl
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import httpx

from tests.harness.conda_fixtures import conda_program
from tests.harness.manual import code_block
from tests.harness.testbed import TIMEOUT_SECS, Node, Process

HOSTS = [f"{name}.example.com" for name in ("api", "hooks", "id", "mcp", "mirror", "packages", "pypi")] + ["balancer", "n1", "n2", "n3"]
USERS = ("ana", "ben")
NGINX = conda_program("nginx")
VENV_BIN = Path(sys.executable).parent


def documented_flags(page, containing):
    """The flags of the server in one of the manual's examples, without its port."""
    example = code_block(page, containing=containing).replace("\\\n", "")
    return shlex.split(example.split("mcp-v8 --http-port 8080")[1].splitlines()[0])


class Server(Process):
    """A process that is ready once it listens on `port`."""

    # Phoenix needs minutes to start on a busy machine.
    timeout_secs = 4 * TIMEOUT_SECS

    def __init__(self, port, *command, **options):
        super().__init__(*command, **options)
        self.port = port
        self.url = f"http://127.0.0.1:{port}"

    def wait_ready(self):
        def is_listening():
            with socket.socket() as connection:
                return connection.connect_ex(("127.0.0.1", self.port)) == 0

        self.wait_until(f"{self.name} to listen", is_listening)


class User:
    def __init__(self, node, token):
        self.node = node
        self.token = token

    def request(self, path, body=None, **headers):
        headers["Authorization"] = f"Bearer {self.token}"
        return httpx.request("POST" if body else "GET", self.node.url + path, json=body, headers=headers, timeout=3 * TIMEOUT_SECS)

    def json(self, path, body=None, **headers):
        response = self.request(path, body, **headers)
        assert response.is_success, response.text
        return response.json()

    def result(self, code, **options):
        run = self.json("/api/exec", {"code": code, "timeout_ms": 300_000, **options})
        assert run["status"] == "completed", run
        return run.get("result")

    def stopped_agent(self, path, body):
        """Starts or continues an agent, and returns it once it has stopped."""
        agent = self.json(path, body)
        while agent["status"] == "running":
            agent = self.json(f"/api/agents/{agent['agent_id']}?wait=30")
        return agent


class CounterpartCase(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, name, text):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def output_of(self, *command, **variables):
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.directory), **variables}
        done = subprocess.run(command, cwd=self.directory, env=environment, capture_output=True, text=True, timeout=TIMEOUT_SECS)
        self.assertEqual(done.returncode, 0, done)
        return done.stdout

    def start_node(self, *flags, **options):
        return self.enterContext(Node(os.environ["PROGRAM"], *flags, **options))

    def start_node_with_users(self, *flags, **options):
        node = self.start_node("--auth=keys", *flags, **options)
        return node, *(User(node, node.create_key(name)) for name in USERS)

    def serve_https(self, **ports):
        """Serves https://NAME.example.com from each loopback port. Clients must trust `self.certificate`, or use `self.tls`."""
        self.certificate, key = self.directory / "tls.crt", self.directory / "tls.key"
        names = ",".join(f"DNS:{name}.example.com" for name in ports)
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test"
        self.output_of(*request.split(), "-addext", f"subjectAltName={names}", "-keyout", key, "-out", self.certificate)
        self.tls = ssl.create_default_context(cafile=self.certificate)
        servers = "".join(
            f"server {{ listen 127.0.0.1:443 ssl; server_name {name}.example.com; location / {{ proxy_pass http://127.0.0.1:{port}; }} }}"
            for name, port in ports.items()
        )
        config = f"""
            daemon off; master_process off; user root; pid /run/nginx.pid; events {{}}
            http {{
                access_log off; client_max_body_size 0; ssl_certificate {self.certificate}; ssl_certificate_key {key};
                proxy_http_version 1.1; proxy_buffering off; proxy_set_header Host $host; proxy_set_header X-Forwarded-Proto https;
                proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;
                {servers}
            }}"""
        self.enterContext(Server(443, NGINX, "-e", "stderr", "-c", self.write("nginx.conf", config)))
