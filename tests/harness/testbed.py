"""Starts nodes, clusters and other servers for the Python tests and benchmarks, reserves ports, and waits for conditions.

    with Cluster(program, "--runs-max=8") as cluster:
        first, second, _ = cluster.nodes
        first.kill()
        second.wait_ready()

Entering a block starts its processes, and leaving it kills them. If the block fails, their logs are printed.
TESTS_SLOWDOWN multiplies the default timeout, for an emulated machine.
"""

import contextlib
import http.client
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Self, TypeVar

Value = TypeVar("Value")
Argument = str | Path
Environment = Mapping[str, str]

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_SECS = 180 * int(os.environ.get("TESTS_SLOWDOWN", "1"))
LOG_TAIL_CHARACTERS = 3000
INHERITED_VARIABLES = ("PATH", "LD_LIBRARY_PATH", "TMPDIR", "RUST_LOG", "MCP_V8_VERIFY_STATES")
# On a loaded machine, the default timeouts would replace a leader that is only slow.
RELAXED_TIMING = ("--heartbeat-ms=200", "--election-ms-min=1000", "--election-ms-max=2000", "--node-lease-secs=8")

# The parent-death signal fires when the starting thread ends, so one long-lived thread starts all processes.
_launcher = ThreadPoolExecutor(1)
_open_processes: list["Process"] = []


def wait_until(
    subject: str, condition: Callable[[], Value | None], *, timeout_secs: float = TIMEOUT_SECS, interval_secs: float = 0.05
) -> Value:
    """Returns the condition's first truthy result."""
    deadline = time.monotonic() + timeout_secs
    while not (value := condition()):
        assert time.monotonic() < deadline, f"timed out after {timeout_secs} s waiting for {subject}"
        time.sleep(interval_secs)
    return value


def reserve_port() -> int:
    """Returns a loopback port that is reserved until this process exits, so that a server can restart on it.

    Linux never assigns a bound port to another socket. A server that names the port and sets SO_REUSEADDR can still
    listen on it, because the reserving socket does not listen.
    """
    reservation = socket.socket()
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("127.0.0.1", 0))
    port: int = reservation.getsockname()[1]
    reservation.detach()
    return port


def responds(port: int, path: str, headers: Mapping[str, str] | None = None) -> bool:
    """Whether a GET request to a loopback port returns 200."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_SECS)) as connection:
        try:
            connection.request("GET", path, headers=headers or {})
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False


def recent_logs() -> str:
    """The end of the log of each process whose block is still open."""
    return "".join(process.log_tail() for process in _open_processes)


class Process:
    """A background process that cannot outlive the script, even if the script is killed.

    `directory`, by default a temporary one, is its home and working directory and holds its output. It gets only
    INHERITED_VARIABLES and `environment`. Changes to `program`, `flags` and `environment` apply to the next start.
    """

    process: subprocess.Popen[bytes]
    timeout_secs: float = TIMEOUT_SECS
    has_own_session = False
    # A command that prepares the process and then executes its arguments.
    launcher: Sequence[Argument] = ()

    def __init__(
        self, program: Argument, *flags: Argument, name: str = "", directory: Path | None = None, environment: Environment | None = None
    ) -> None:
        executable = shutil.which(program)
        assert executable, f"{program} is missing or not executable"
        self.program = Path(executable).absolute()
        self.flags = list(flags)
        self.name = name or self.program.name
        self._cleanup = contextlib.ExitStack()
        self.directory = Path(directory or self._cleanup.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))).resolve()
        self.directory.mkdir(parents=True, exist_ok=True)
        inherited = {variable: os.environ[variable] for variable in INHERITED_VARIABLES if variable in os.environ}
        self.environment = {**inherited, "HOME": str(self.directory), **(environment or {})}

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.start()
            self.wait_ready()
            on_failure.pop_all()
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        with self._cleanup:
            if self not in _open_processes:
                return
            _open_processes.remove(self)
            self.kill()
            if isinstance(error, Exception) or (isinstance(error, SystemExit) and isinstance(error.code, str)):
                sys.stderr.write(self.log_tail())

    def start(self) -> None:
        """Starts the process without waiting for it."""
        assert not self.is_running(), f"{self.name} is already running"
        self.process = _launcher.submit(self._spawn).result()
        if self not in _open_processes:
            _open_processes.append(self)

    def _spawn(self) -> subprocess.Popen[bytes]:
        with (self.directory / "stdout").open("wb") as stdout, (self.directory / "stderr").open("ab") as stderr:
            return subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *self.launcher, self.program, *self.flags],
                cwd=self.directory,
                env=self.variables(),
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                start_new_session=self.has_own_session,
            )

    def variables(self) -> Environment:
        """The environment of the next start."""
        return self.environment

    def is_running(self) -> bool:
        return self in _open_processes and self.process.poll() is None

    def wait_ready(self) -> None:
        """A subclass waits here until it can serve requests."""

    def wait_until(self, subject: str, condition: Callable[[], Value | None], *, interval_secs: float = 0.05) -> Value:
        """Returns the condition's first truthy result, and fails as soon as the process has exited."""

        def check() -> Value | None:
            assert self.is_running(), f"{self.name} exited with status {self.process.returncode} during the wait for {subject}"
            return condition()

        return wait_until(subject, check, timeout_secs=self.timeout_secs, interval_secs=interval_secs)

    def first_line(self) -> str:
        """Waits for the first line of standard output, in which most servers announce their address."""
        stdout = self.directory / "stdout"
        self.wait_until(f"{self.name} to start", lambda: b"\n" in stdout.read_bytes())
        return stdout.read_text().partition("\n")[0]

    def stop(self) -> int:
        """Shuts the process down with SIGTERM, and returns its exit status."""
        self.process.terminate()
        return self.process.wait(self.timeout_secs)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def restart(self) -> None:
        """Kills the process if it is running, starts it, and waits until it is ready."""
        self.kill()
        self.start()
        self.wait_ready()

    def log(self) -> str:
        """The standard output of the latest start, followed by the standard error of all starts."""
        return "".join((self.directory / stream).read_text(errors="replace") for stream in ("stdout", "stderr"))

    def log_tail(self) -> str:
        return f"--- The end of the log of {self.name}\n{self.log()[-LOG_TAIL_CHARACTERS:]}\n"


class ScriptedModel(Process):
    """The language model of tests/harness/model_server/standin.py. A node with `node_environment` uses it as Anthropic's API."""

    def __init__(self, *flags: Argument) -> None:
        port = reserve_port()
        script = ROOT / "tests/harness/model_server/standin.py"
        super().__init__(sys.executable, script, f"--port={port}", *flags, name="the scripted model")
        self.url = f"http://127.0.0.1:{port}"
        self.node_environment = {"ANTHROPIC_BASE_URL": self.url, "ANTHROPIC_API_KEY": "stand-in-key"}

    def wait_ready(self) -> None:
        self.first_line()


class Node(Process):
    """A node that keeps its port and its `data` directory across restarts."""

    def __init__(
        self,
        program: Argument,
        *flags: Argument,
        name: str = "the node",
        directory: Path | None = None,
        environment: Environment | None = None,
        port: int | None = None,
    ) -> None:
        super().__init__(program, *flags, name=name, directory=directory, environment=environment)
        self.data = self.directory / "data"
        self.port = port or reserve_port()
        self.address = f"127.0.0.1:{self.port}"
        self.url = f"http://{self.address}"
        self.flags += [f"--http-port={self.port}", f"--directory-path={self.data}"]
        # A debug build would otherwise verify every state that it stores, which is slow.
        self.environment.setdefault("MCP_V8_VERIFY_STATES", "false")

    def wait_ready(self) -> None:
        # Until the node has announced an explicit port, that port may belong to another server.
        self.first_line()
        self.wait_until(f"{self.name} to be ready", lambda: responds(self.port, "/readyz"))

    def cli(self, *arguments: Argument) -> str:
        """Runs a command of the node's program in the node's environment, expects success, and returns its output."""
        done = subprocess.run([self.program, *arguments], env=self.environment, capture_output=True, text=True, timeout=self.timeout_secs)
        assert done.returncode == 0, done
        return done.stdout.strip()

    def create_key(self, name: str, *flags: str) -> str:
        return self.cli("key", "create", name, *flags, "--directory-path", self.data)


class Cluster(contextlib.ExitStack):
    """The voters n1, n2 and so on. All nodes get the same flags, in which a path may be relative to each node's directory."""

    def __init__(
        self,
        program: Argument,
        *flags: Argument,
        size: int = 3,
        timing: Sequence[str] = RELAXED_TIMING,
        environment: Environment | None = None,
        node_type: type[Node] = Node,
    ) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        self._voters = {f"n{number}": f"127.0.0.1:{reserve_port()}" for number in range(1, size + 1)}
        # The value of `--endpoints` for operator commands.
        self.endpoints = ",".join(self._voters.values())
        peers = ",".join(f"{name}={address}" for name, address in self._voters.items())
        self._command: list[Argument] = [program, f"--peers={peers}", *timing, *flags]
        self._environment = environment
        self._node_type = node_type
        self.nodes: list[Node] = []
        for _ in range(size):
            self.add_node()

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.start()
            on_failure.pop_all()
        return self

    def add_node(self, *flags: Argument) -> Node:
        """Adds a node without starting it."""
        name = f"n{len(self.nodes) + 1}"
        address = self._voters.get(name) or f"127.0.0.1:{reserve_port()}"
        command: list[Argument] = [*self._command, f"--node-id={name}", f"--cluster-addr={address}", *flags]
        node = self._node_type(*command, name=name, directory=self.directory / name, environment=self._environment)
        # Linux shares the CPUs among sessions, so this keeps busy clients from delaying the heartbeats.
        node.has_own_session = True
        self.push(node)
        self.nodes.append(node)
        return node

    def node(self, name: str) -> Node:
        return {node.name: node for node in self.nodes}[name]

    def start(self) -> None:
        """Starts the nodes that are not running, and waits until all are ready."""
        for node in self.nodes:
            if not node.is_running():
                node.start()
        self.wait_ready()

    def wait_ready(self) -> None:
        for node in self.nodes:
            node.wait_ready()

    def kill(self) -> None:
        for node in self.nodes:
            node.kill()

    def create_key(self, name: str, *flags: str) -> str:
        """Returns a new API key once every node accepts it. The command itself waits only for a majority."""
        key = self.nodes[0].cli("key", "create", name, *flags, "--endpoints", self.endpoints)
        headers = {"Authorization": f"Bearer {key}"}
        wait_until("the key to reach all nodes", lambda: all(responds(node.port, "/api/me", headers) for node in self.nodes))
        return key
