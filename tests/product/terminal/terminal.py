"""Runs commands with a pseudo-terminal or with pipes."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import pexpect

from tests.harness.testbed import Cluster, Node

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


def gate(name: str) -> str:
    """Code that waits until the test creates the file `name` in its `gates` directory."""
    return f"while (!require('fs').readdirSync('/mnt/gates').includes('{name}')) await sleep(100);"


class TerminalTest(unittest.TestCase):
    program = os.environ["PROGRAM"]

    @classmethod
    def setUpClass(cls) -> None:
        cls.directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        cls.gates = cls.directory / "gates"
        cls.gates.mkdir()
        home = str(cls.directory)
        cls.environment = {"PATH": os.environ["PATH"], "HOME": home, "TMPDIR": home, "TERM": "xterm", "MCP_V8_VERIFY_STATES": "false"}
        cls.node_flags = [f"--mount=gates={cls.gates}", "--timeout-secs=300"]

    @classmethod
    def start_node(cls, *flags: str) -> Node:
        return cls.enterClassContext(Node(cls.program, "--node-id=single", *cls.node_flags, *flags, environment=cls.environment))

    @classmethod
    def start_cluster(cls) -> list[Node]:
        timing = ["--heartbeat-ms=200", "--election-ms-min=1500", "--election-ms-max=2500", "--node-lease-secs=10"]
        return cls.enterClassContext(Cluster(cls.program, *cls.node_flags, timing=timing)).nodes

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
