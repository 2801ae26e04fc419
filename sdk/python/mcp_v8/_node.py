"""Starts a private node for `local()`."""

import base64
import hmac
import importlib.metadata
import json
import os
import secrets
import select
import shutil
import subprocess
import sys
import tempfile
import time
import weakref
from collections.abc import Mapping
from pathlib import Path
from typing import IO

from .errors import Error

START_SECS_MAX = 120
LOG_TAIL_BYTES = 2000
TOKEN_SECS = 10 * 365 * 86400
PRIVATE_SETTINGS = {"http_port": 0, "bind_host": "127.0.0.1", "auth": "tokens", "role_claim": "role"}
StrPath = str | os.PathLike[str]


class LocalNode:
    """A node on a loopback port. It accepts only tokens signed with a secret that this process has generated."""

    def __init__(self, directory: StrPath | None, binary: StrPath | None, env: Mapping[str, str], settings: Mapping[str, object]) -> None:
        if sys.platform != "linux":
            raise Error("local() needs Linux; run mcp-v8 in Docker and use connect()")
        if reserved := sorted(settings.keys() & {*PRIVATE_SETTINGS, "cluster_addr"}):
            raise ValueError(f"a local node is private, so it does not accept {reserved[0]}; start a server and use connect()")
        if settings.get("audit_log") == "-":
            raise ValueError("a local node's standard output is not read; set audit_log to a file")
        program = _find_binary(binary)
        scratch = Path(tempfile.mkdtemp(prefix="mcp-v8-local-"))
        settings = {"directory_path": directory or scratch / "data", "drain_timeout_secs": 0, **settings, **PRIVATE_SETTINGS}
        flags = [_flag(name, value) for name, value in settings.items() if value is not None]
        # Variables that are meant for a shared server could open further ports.
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("MCP_V8_")}
        self._secret = secrets.token_hex(32)
        self._log = (scratch / "log").open("a+b")
        watchdog = subprocess.Popen(
            [sys.executable, "-I", "-S", Path(__file__).with_name("_watchdog.py"), str(os.getpid()), scratch, program, *flags],
            env={**inherited, "RUST_LOG": "warn", **env, "JWT_SECRET": self._secret},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=self._log,
            # Ctrl-C interrupts the application, which may continue to use the node.
            start_new_session=True,
        )
        assert watchdog.stdout
        self._stdout = watchdog.stdout
        self.stop = weakref.finalize(self, _stop, watchdog, self._log, os.getpid())
        try:
            announcement = self._stdout.readline() if self._poll(select.POLLIN, START_SECS_MAX) else b""
            if not announcement:
                raise Error(f"mcp-v8 did not start:\n{self._log_tail()}")
        except BaseException:
            self.stop()
            raise
        self.url = announcement.split()[-1].decode()

    def token(self, subject: str) -> str:
        """Returns an admin's JSON Web Token."""
        claims = {"sub": subject, "role": "admin", "exp": int(time.time()) + TOKEN_SECS}
        message = ".".join(_base64url(json.dumps(part).encode()) for part in ({"alg": "HS256", "typ": "JWT"}, claims))
        return f"{message}.{_base64url(hmac.digest(self._secret.encode(), message.encode(), 'sha256'))}"

    def check_running(self) -> None:
        """Raises if the node has exited, because any local user can then listen on its port."""
        if not self.stop.alive:
            raise Error("the client is closed")
        if self._poll(select.POLLHUP, 0):
            raise Error(f"the local node has exited:\n{self._log_tail()}")

    def _poll(self, event: int, timeout_secs: int) -> bool:
        poller = select.poll()
        poller.register(self._stdout, event)
        return bool(poller.poll(timeout_secs * 1000))

    def _log_tail(self) -> str:
        self._log.seek(max(0, self._log.seek(0, os.SEEK_END) - LOG_TAIL_BYTES))
        return self._log.read().decode(errors="replace").strip()


def _stop(watchdog: "subprocess.Popen[bytes]", log: IO[bytes], owner_pid: int) -> None:
    # A forked child inherits this finalizer, but does not own the node.
    if os.getpid() == owner_pid:
        with log, watchdog:
            watchdog.terminate()


def _find_binary(binary: StrPath | None) -> str:
    if binary is None:
        # The wheel's directory of commands is not on PATH unless its environment is activated.
        files = (file for wheel in importlib.metadata.distributions(name="mcp-v8") for file in wheel.files or ())
        binary = next((file.locate() for file in files if file.name == "mcp-v8"), "mcp-v8")
    found = shutil.which(os.fspath(binary))
    if found is None:
        raise Error(f"can't find the executable {binary}; install the server's wheel (mcp_v8-*.whl), or pass its path as binary=")
    return found


def _flag(name: str, value: object) -> str:
    if isinstance(value, bool):
        value = str(value).lower()
    elif isinstance(value, list | tuple):
        value = ",".join(map(str, value))
    return f"--{name.replace('_', '-')}={value}"


def _base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
