"""Starts a private node for `local()`, or joins the one that already serves the directory."""

import base64
import hashlib
import hmac
import importlib.metadata
import json
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Mapping
from pathlib import Path

from ._lease import START_SECS_MAX, Lease, StartError
from .errors import Error

# A start fails if another process locks the directory first, and that process may be gone by the next attempt.
STARTS_MAX = 3
JOIN_POLL_SECS = 0.05
TOKEN_SECS = 10 * 365 * 86400
PRIVATE_SETTINGS = {"http_port": 0, "bind_host": "127.0.0.1", "auth": "tokens", "role_claim": "role"}
StrPath = str | os.PathLike[str]


class LocalNode:
    """A node on a loopback port. It accepts only tokens signed with a secret that its watchdog gives to this user."""

    def __init__(self, directory: StrPath | None, binary: StrPath | None, env: Mapping[str, str], settings: Mapping[str, object]) -> None:
        if sys.platform != "linux":
            raise Error("local() needs Linux; run mcp-v8 in Docker and use connect()")
        if reserved := sorted(settings.keys() & {*PRIVATE_SETTINGS, "cluster_addr"}):
            raise ValueError(f"a local node is private, so it does not accept {reserved[0]}; start a server and use connect()")
        if settings.get("audit_log") == "-":
            raise ValueError("a local node's standard output is not read; set audit_log to a file")
        self._program = os.path.abspath(_find_binary(binary))
        settings = {"directory_path": directory or None, "drain_timeout_secs": 0, **settings, **PRIVATE_SETTINGS}
        self._flags = {name.replace("_", "-"): _flag_value(value) for name, value in settings.items() if value is not None}
        path = self._flags.pop("directory-path", None)
        # Variables that are meant for a shared server could open further ports.
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("MCP_V8_") and name != "JWKS_URL"}
        self._env = {**inherited, "RUST_LOG": "warn", **env}
        self._cwd = Path.cwd()
        self._options = _comparable_options(self._program, self._flags, env)
        self._is_temporary = path is None
        self._is_closed = False
        self._tokens_expire_at = int(time.time()) + TOKEN_SECS
        if path is None:
            scratch = _create_scratch()
            self._directory = scratch / "data"
            lease = self._start(scratch)
        else:
            self._directory = Path(path)
            lease = self._join_or_start()
        self._leases = {lease.pid: lease}

    @property
    def url(self) -> str:
        return str(self._lease().greeting["url"])

    def token(self, subject: str) -> str:
        """Returns an admin's JSON Web Token."""
        secret = self._lease().greeting["secret"]
        claims = {"sub": subject, "role": "admin", "exp": self._tokens_expire_at}
        message = ".".join(_base64url(json.dumps(part).encode()) for part in ({"alg": "HS256", "typ": "JWT"}, claims))
        return f"{message}.{_base64url(hmac.digest(secret.encode(), message.encode(), 'sha256'))}"

    def close(self) -> None:
        """Stops the node, unless another client uses it."""
        self._is_closed = True
        if lease := self._leases.get(os.getpid()):
            lease.release()

    def _lease(self) -> Lease:
        """Returns this process's lease on the running node. A forked child acquires its own at its first request."""
        if self._is_closed:
            raise Error("the client is closed")
        lease = self._leases.get(os.getpid()) or self._leases.setdefault(os.getpid(), self._join_or_start())
        lease.check()
        return lease

    def _join_or_start(self) -> Lease:
        directory = self._cwd / self._directory
        deadline = time.monotonic() + START_SECS_MAX
        failures: list[StartError] = []
        while time.monotonic() < deadline:
            if lease := self._join(directory):
                return lease
            if self._is_temporary:
                raise Error("the local node has exited with the parent process; pass a directory, or call local() after the fork")
            if _is_locked_by_local_node(directory):
                time.sleep(JOIN_POLL_SECS)
                continue
            if len(failures) == STARTS_MAX:
                raise failures[-1]
            try:
                return self._start(_create_scratch())
            except StartError as error:
                failures.append(error)
        raise Error(f"{directory} is in use by a local node that does not share it; stop that application, or upgrade its library")

    def _join(self, directory: Path) -> Lease | None:
        try:
            lease = Lease.join(directory)
        except OSError as error:
            raise Error(f"can't use {directory} as the data directory: {error}") from error
        if lease and (differences := self._options.items() ^ lease.greeting["options"].items()):
            lease.release()
            names = ", ".join(sorted({name.replace("-", "_") for name, _ in differences}))
            raise Error(f"the node in {directory} runs with different options ({names}); pass the same ones, or close its other clients")
        return lease

    def _start(self, scratch: Path) -> Lease:
        command = [self._program, f"--directory-path={self._directory}", *(f"--{name}={value}" for name, value in self._flags.items())]
        return Lease.start(command, directory=self._directory, scratch=scratch, cwd=self._cwd, env=self._env, options=self._options)


def _create_scratch() -> Path:
    return Path(tempfile.mkdtemp(prefix="mcp-v8-local-"))


def _comparable_options(program: str, flags: Mapping[str, str], env: Mapping[str, str]) -> dict[str, str]:
    """Returns what the clients of one node must agree on."""
    options = {**flags, "binary": os.path.realpath(program), **{f"env.{name}": os.fsdecode(value) for name, value in env.items()}}
    if "config" in flags and os.path.isfile(flags["config"]):
        options["config file"] = hashlib.sha256(Path(flags["config"]).read_bytes()).hexdigest()
    return options


def _is_locked_by_local_node(directory: Path) -> bool:
    """Such a node is starting or stopping if its watchdog does not answer."""
    try:
        pid = int((directory / "mcp.lock").read_text())
        arguments = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
    except (OSError, ValueError):
        return False
    # The lock file keeps the id after a stop, when another node may reuse it, but the socket is removed.
    return {b"--role-claim=role", b"--http-port=0"} <= set(arguments) and (directory / "mcp.sock").exists()


def _find_binary(binary: StrPath | None) -> str:
    if binary is None:
        # The wheel's directory of commands is not on PATH unless its environment is activated.
        files = (file for wheel in importlib.metadata.distributions(name="mcp-v8") for file in wheel.files or ())
        binary = next((file.locate() for file in files if file.name == "mcp-v8"), "mcp-v8")
    found = shutil.which(os.fspath(binary))
    if found is None:
        raise Error(f"can't find the executable {binary}; install the server's wheel (mcp_v8-*.whl), or pass its path as binary=")
    return found


def _flag_value(value: object) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, list | tuple):
        return ",".join(map(str, value))
    return os.fsdecode(value) if isinstance(value, os.PathLike) else str(value)


def _base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
