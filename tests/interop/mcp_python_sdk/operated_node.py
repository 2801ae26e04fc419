"""Acts as a node's operator and the operator's browser."""

import json
import subprocess
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from tests.harness import testbed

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


def servers_flag(file: Path, servers: dict[str, Any]) -> str:
    """Writes a list of MCP servers, and returns the flag that makes a node use it."""
    file.write_text(json.dumps({"mcpServers": servers}))
    return f"--mcp-servers={file}"


class Node(testbed.Node):
    login_key = LOGIN_KEY
    # The standard error of the latest login.
    login_messages = ""

    def start(self) -> None:
        self.environment["MCP_V8_LOGIN_KEY"] = self.login_key
        super().start()

    def restart_with_key(self, login_key: str) -> None:
        self.login_key = login_key
        self.restart()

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
            self.login_messages = errors
            return errors if process.wait() else ""
        finally:
            process.kill()
            process.communicate()
