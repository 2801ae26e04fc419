"""Runs a node for as long as any process holds a lease on it, and then deletes a temporary directory.

    _watchdog.py SCRATCH_DIRECTORY SOCKET PROGRAM ARGUMENT...

A lease is a connection to SOCKET. Standard input is the first lease, and begins with the greeting that every lease gets.
An application cannot do this itself, because it may be killed, or exit before the others. See sdk/DESIGN.md.
"""

import contextlib
import ctypes
import json
import os
import selectors
import shutil
import signal
import socket
import subprocess
import sys
from typing import IO, Any

PR_SET_PDEATHSIG = 1
STOP_SECS_MAX = 5
GREETING_SECS_MAX = 5


class LeaseServer:
    def __init__(self, path: str) -> None:
        self.path = path
        self.listener = socket.socket(socket.AF_UNIX)
        self.selector = selectors.DefaultSelector()
        self.leases: dict[int, socket.socket] = {}
        # In a forked watchdog, `sys.stdin` is still the application's object.
        first_lease = socket.socket(fileno=0)
        first_lease.setblocking(True)
        with first_lease.makefile("rb") as reader:
            self.greeting: dict[str, Any] = json.loads(reader.readline())
        self.add(first_lease)

    def add(self, lease: socket.socket) -> None:
        lease.settimeout(GREETING_SECS_MAX)
        self.leases[lease.fileno()] = lease
        self.selector.register(lease, selectors.EVENT_READ)

    def greet(self, lease: socket.socket) -> None:
        # If the process has gone, the selector reports it.
        with contextlib.suppress(OSError):
            lease.sendall(json.dumps(self.greeting).encode() + b"\n")

    def listen(self, url: str) -> None:
        """The node has locked the directory by now, so no other watchdog uses the path."""
        self.greeting["url"] = url
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.path)
        os.umask(0o077)
        # The absolute path may be too long for a socket's address.
        directory, name = os.path.split(self.path)
        descriptor = os.open(directory or ".", os.O_PATH)
        try:
            self.listener.bind(f"/proc/self/fd/{descriptor}/{name}")
        finally:
            os.close(descriptor)
        self.listener.listen()
        self.selector.register(self.listener, selectors.EVENT_READ)
        for lease in self.leases.values():
            self.greet(lease)

    def serve(self, node_output: IO[bytes]) -> None:
        """Returns when the node has exited, or the last lease has ended."""
        self.selector.register(node_output, selectors.EVENT_READ)
        while True:
            for key, _ in self.selector.select():
                if key.fileobj is node_output:
                    if not (line := node_output.readline()):
                        return
                    if "url" not in self.greeting:
                        self.listen(line.split()[-1].decode())
                elif key.fileobj is self.listener:
                    lease, _ = self.listener.accept()
                    self.add(lease)
                    self.greet(lease)
                elif len(self.leases) > 1:
                    self.selector.unregister(key.fileobj)
                    self.leases.pop(key.fd).close()
                else:
                    # This lease closes when the watchdog exits, which tells its holder that the directory is free.
                    self.leases.pop(key.fd).detach()
                    if "url" in self.greeting:
                        with contextlib.suppress(FileNotFoundError):
                            os.unlink(self.path)
                    return

    def close(self) -> None:
        for connection in self.listener, *self.leases.values():
            connection.close()


def main(scratch: str, path: str, *command: str) -> None:
    watchdog_pid = os.getpid()

    def die_with_watchdog() -> None:
        if ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL) != 0 or os.getppid() != watchdog_pid:
            os._exit(1)

    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        server = LeaseServer(path)
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, preexec_fn=die_with_watchdog) as node:
            assert node.stdout
            try:
                server.serve(node.stdout)
            finally:
                signal.signal(signal.SIGTERM, signal.SIG_IGN)
                # The clients must stop sending before the node gives up its port.
                server.close()
                node.terminate()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    node.wait(STOP_SECS_MAX)
                node.kill()
    finally:
        shutil.rmtree(scratch, ignore_errors=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
