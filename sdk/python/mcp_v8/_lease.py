"""One process's claim on a local node: a connection to the node's watchdog."""

import contextlib
import json
import os
import secrets
import select
import socket
import struct
import sys
import threading
import weakref
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from ._watchdog_launch import Wait, launch
from .errors import Error

PROTOCOL = 1
SOCKET_NAME = "lib.sock"
START_SECS_MAX = 120
STOP_SECS_MAX = 60
LOG_TAIL_BYTES = 2000
PEER_CREDENTIALS = struct.Struct("iII")

_connections: weakref.WeakSet[socket.socket] = weakref.WeakSet()


class StartError(Error):
    """The node exited before it listened."""


class Lease:
    """Keeps the node running until it is released or its process ends."""

    def __init__(self, connection: socket.socket) -> None:
        _connections.add(connection)
        connection.settimeout(START_SECS_MAX)
        self.pid = os.getpid()
        self.greeting: dict[str, Any] = {}
        self._connection = connection
        self._log: int | None = None
        self._resources = contextlib.ExitStack()
        self.release = weakref.finalize(self, _release, connection, self._resources, self.pid)

    @classmethod
    def join(cls, directory: Path) -> Self | None:
        """Returns a lease on the node that serves a directory, if there is one."""
        lease = cls(socket.socket(socket.AF_UNIX))
        with contextlib.ExitStack() as on_failure, contextlib.suppress(FileNotFoundError, ConnectionError):
            on_failure.callback(lease.release)
            lease._connect(directory)
            if lease._read_greeting():
                if lease.greeting["protocol"] != PROTOCOL:
                    raise Error(f"{directory} is in use by an incompatible release of this library; stop that application")
                # The other application may have its own /tmp.
                with contextlib.suppress(OSError):
                    lease._open_log(lease.greeting["log"], os.O_RDONLY)
                on_failure.pop_all()
                return lease
        return None

    @classmethod
    def start(
        cls, command: Sequence[str], *, directory: Path, scratch: Path, cwd: Path, env: Mapping[str, str], options: Mapping[str, str]
    ) -> Self:
        """Starts a node and its watchdog, which deletes `scratch` at the end."""
        secret = secrets.token_hex(32)
        greeting = {"protocol": PROTOCOL, "secret": secret, "log": str(scratch / "log"), "options": options}
        ours, theirs = socket.socketpair()
        _connections.add(theirs)
        lease = cls(ours)
        with contextlib.ExitStack() as on_failure:
            on_failure.callback(lease.release)
            with theirs:
                log = lease._open_log(scratch / "log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
                arguments = [str(directory / SOCKET_NAME), *command]
                wait = launch(scratch, arguments, cwd=cwd, env={**env, "JWT_SECRET": secret}, lease=theirs.fileno(), log=log)
            lease._resources.callback(_reap, wait, lease.pid)
            with contextlib.suppress(ConnectionError):
                ours.sendall(json.dumps(greeting).encode() + b"\n")
                if lease._read_greeting():
                    on_failure.pop_all()
                    return lease
            wait()
            raise StartError(f"mcp-v8 did not start:\n{lease._log_tail()}")

    def check(self) -> None:
        """Raises if the node has exited, because any local user can then listen on its port."""
        if not self.release.alive:
            raise Error("the client is closed")
        poller = select.poll()
        poller.register(self._connection, select.POLLIN)
        if poller.poll(0):
            raise Error(f"the local node has exited:\n{self._log_tail()}")

    def _connect(self, directory: Path) -> None:
        # The absolute path may be too long for a socket's address.
        descriptor = os.open(directory, os.O_PATH)
        try:
            self._connection.connect(f"/proc/self/fd/{descriptor}/{SOCKET_NAME}")
        finally:
            os.close(descriptor)
        _, uid, _ = PEER_CREDENTIALS.unpack(self._connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, PEER_CREDENTIALS.size))
        if uid != os.geteuid():
            raise Error(f"{directory} is in use by another user ({uid}); choose a different directory")

    def _read_greeting(self) -> bool:
        try:
            with self._connection.makefile("rb") as reader:
                self.greeting = json.loads(reader.readline() or "{}")
        except TimeoutError:
            raise Error(f"mcp-v8 did not start within {START_SECS_MAX} s:\n{self._log_tail()}") from None
        return bool(self.greeting)

    def _open_log(self, path: str | Path, flags: int) -> int:
        self._log = os.open(path, flags, 0o600)
        self._resources.callback(os.close, self._log)
        return self._log

    def _log_tail(self) -> str:
        if self._log is None:
            return ""
        offset = max(0, os.fstat(self._log).st_size - LOG_TAIL_BYTES)
        return os.pread(self._log, LOG_TAIL_BYTES, offset).decode(errors="replace").strip()


def _release(connection: socket.socket, resources: contextlib.ExitStack, owner_pid: int) -> None:
    """Ends a lease. If it is the last one, waits until the node has stopped."""
    with resources, connection, contextlib.suppress(OSError):
        # A forked child inherits this finalizer, but not the lease.
        if os.getpid() == owner_pid:
            connection.settimeout(STOP_SECS_MAX)
            connection.shutdown(socket.SHUT_WR)
            connection.recv(1)


def _reap(wait: Wait, parent_pid: int) -> None:
    """Collects the exit status of a watchdog, which may still serve other processes."""
    if os.getpid() == parent_pid:
        # An interpreter that is exiting cannot start a thread, and needs none.
        with contextlib.suppress(RuntimeError):
            threading.Thread(target=wait, daemon=True).start()


def _close_inherited_connections() -> None:
    """A fork that never uses the node must not keep it running."""
    for connection in list(_connections):
        if (descriptor := connection.detach()) >= 0:
            os.close(descriptor)


if sys.platform == "linux":
    os.register_at_fork(after_in_child=_close_inherited_connections)
