"""Starts nodes, and acts as their operator and the operator's browser."""

import json
import os
import socket
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

TIMEOUT_SECS = 90
LOGIN_KEY = "a-login-key-for-the-tests-0123456789"


class NoRedirects(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, *_: object) -> None:
        return None


def request(url: str, body: object = None) -> Any:
    assert urlsplit(url).hostname in ("localhost", "127.0.0.1"), url
    data = None if body is None else json.dumps(body).encode()
    opener = urllib.request.build_opener(NoRedirects, urllib.request.ProxyHandler({}))
    try:
        return opener.open(urllib.request.Request(url, data, {"Content-Type": "application/json"}), timeout=TIMEOUT_SECS)
    except urllib.error.HTTPError as response:
        return response


def reserve_port() -> socket.socket:
    """Holds a port, which only a server that names it can listen on."""
    reservation = socket.socket()
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("127.0.0.1", 0))
    return reservation


def address_of(reservation: socket.socket) -> str:
    return f"127.0.0.1:{reservation.getsockname()[1]}"


def wait_until(description: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECS
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {description}"
        time.sleep(0.05)


class Node:
    process: subprocess.Popen[bytes]

    def __init__(self, program: str, home: Path, servers: dict[str, Any], *flags: str) -> None:
        self.program = program
        self.home = home
        self.data = home / "data"
        self.servers = servers
        self.flags = flags
        self.port = reserve_port()
        self.url = f"http://{address_of(self.port)}"
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(home), "MCP_V8_LOGIN_KEY": LOGIN_KEY}
        self.environment["MCP_V8_VERIFY_STATES"] = "false"
        home.mkdir(exist_ok=True)

    def start(self, **variables: str) -> None:
        servers = self.home / "mcp.json"
        servers.write_text(json.dumps({"mcpServers": self.servers}))
        command = [self.program, "--http-port", str(self.port.getsockname()[1]), "--directory-path", self.data, "--mcp-servers", servers]
        with (self.home / "log").open("ab") as log:
            self.process = subprocess.Popen([*command, *self.flags], env=self.environment | variables, stdout=log, stderr=log)

    def wait_ready(self) -> None:
        def is_ready() -> bool:
            assert self.process.poll() is None, self.log()[-2000:]
            try:
                return request(f"{self.url}/readyz").status == 200
            except OSError:
                return False

        wait_until("the node is ready", is_ready)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def restart(self, **variables: str) -> None:
        self.kill()
        self.start(**variables)
        self.wait_ready()

    def log(self) -> str:
        return (self.home / "log").read_text()

    def run(self, expression: str, **options: object) -> Any:
        """Returns the value of an expression, or its error as `CODE: MESSAGE`."""
        code = f"await (async () => {expression})().catch(error => `${{error.code}}: ${{error.message}}`)"
        reply = json.load(request(f"{self.url}/api/exec", {"code": code, **options}))
        assert reply["status"] == "completed", reply
        return reply.get("result")

    def spawn_admin(self, *arguments: str) -> subprocess.Popen[str]:
        command = [self.program, "admin", "--directory-path", self.data, "-o", "json", *arguments]
        pipe = subprocess.PIPE
        return subprocess.Popen(command, env=self.environment, stdin=pipe, stdout=pipe, stderr=pipe, text=True)

    def admin(self, *arguments: str) -> Any:
        process = self.spawn_admin(*arguments)
        output, errors = process.communicate(timeout=TIMEOUT_SECS)
        assert process.returncode == 0, errors
        return json.loads(output)

    def login(self, *arguments: str, paste: Callable[[str], str] | None = None) -> str:
        """Logs in, and returns the command's error if it fails. `paste` makes terminal input from the callback's address."""
        process = self.spawn_admin("login", *arguments)
        errors = ""
        try:
            for line in process.stderr:
                errors += line
                if not line.startswith("http"):
                    continue
                callback = request(line.strip()).headers["Location"]
                if paste:
                    print(paste(callback), file=process.stdin, flush=True)
                else:
                    assert request(callback.replace("state=", "state=other")).status == 404
                    assert request(callback).status == 200
            return errors if process.wait() else ""
        finally:
            process.kill()
