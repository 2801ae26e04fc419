"""Starts nodes, and runs commands with a pseudo-terminal or with pipes."""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import pexpect

TESTS = Path(__file__).resolve().parents[1]
sys.path.append(str(TESTS / "console"))
from harness import free_ports, is_ready, wait_until  # noqa: E402

TIMEOUT_SECS = 120
COLUMNS = 70
# The line editor turns bracketed paste on when it starts to read, and off when it has read an input.
READ_START = "\x1b[?2004h"
READ_END = "\x1b[?2004l"


def plain(text: str) -> str:
    return re.sub(r"\x1b\[[\d;?]*[A-Za-z]|\r", "", text).strip()


class Terminal(pexpect.spawn):
    def submit(self, keys: str) -> None:
        self.send(keys + "\r")
        self.expect_exact(READ_END)

    def until_prompt(self) -> str:
        self.expect_exact(READ_START)
        return plain(self.before)

    def enter(self, keys: str) -> str:
        """Types an input into the REPL, and returns what it prints."""
        self.submit(keys)
        return self.until_prompt()

    def finish(self, code: int = 0) -> str:
        text = plain(self.read())
        assert self.wait() == code, text
        return text


class Node:
    def __init__(self, test: type["TerminalTest"], name: str, port: int, *flags: str) -> None:
        self.test = test
        self.url = f"http://127.0.0.1:{port}"
        self.log = test.directory / f"{name}.log"
        self.command = [test.program, "--node-id", name, "--directory-path", name, "--http-port", str(port), *flags]
        self.command += ["--mount", f"gates={test.gates}", "--timeout-secs", "300"]
        self.start()
        test.addClassCleanup(self.kill)

    def start(self) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log, cwd=self.test.directory, env=self.test.environment)

    def wait_until_ready(self) -> None:
        wait_until(self.url, lambda: self.process.poll() is not None or is_ready(self.url))
        assert self.process.poll() is None, self.log.read_text()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


def gate(name: str) -> str:
    """Code that waits until the test creates the file `name` in its `gates` directory."""
    return f"while (!require('fs').readdirSync('/mnt/gates').includes('{name}')) await sleep(100);"


class TerminalTest(unittest.TestCase):
    program: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        cls.gates = cls.directory / "gates"
        cls.gates.mkdir()
        home = str(cls.directory)
        cls.environment = {"PATH": os.environ["PATH"], "HOME": home, "TMPDIR": home, "TERM": "xterm", "MCP_V8_VERIFY_STATES": "false"}

    @classmethod
    def start_node(cls, *flags: str) -> Node:
        node = Node(cls, "single", *free_ports(1), *flags)
        node.wait_until_ready()
        return node

    @classmethod
    def start_cluster(cls) -> list[Node]:
        ports = free_ports(6)
        addresses = [f"127.0.0.1:{port}" for port in ports[3:]]
        flags = ["--peers", ",".join(f"n{index}={address}" for index, address in enumerate(addresses))]
        flags += ["--heartbeat-ms", "200", "--election-ms-min", "1500", "--election-ms-max", "2500", "--node-lease-secs", "10"]
        nodes = [Node(cls, f"n{index}", ports[index], "--cluster-addr", address, *flags) for index, address in enumerate(addresses)]
        for node in nodes:
            node.wait_until_ready()
        return nodes

    @classmethod
    def piped(cls, *arguments: str, stdin: str = "", code: int = 0) -> subprocess.CompletedProcess[str]:
        options = {"cwd": cls.directory, "env": cls.environment, "timeout": TIMEOUT_SECS}
        done = subprocess.run([cls.program, *arguments], input=stdin, capture_output=True, text=True, check=False, **options)
        assert done.returncode == code, done
        return done

    def terminal(self, *arguments: str) -> Terminal:
        options = {"cwd": self.directory, "env": self.environment, "timeout": TIMEOUT_SECS}
        terminal = Terminal(self.program, list(arguments), encoding="utf-8", dimensions=(24, COLUMNS), **options)
        terminal.delaybeforesend = None
        self.addCleanup(terminal.close)
        return terminal
