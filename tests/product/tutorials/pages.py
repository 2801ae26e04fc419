"""Runs the `sh` blocks of pages that `mcp-v8 docs` prints. tests/documentation.py describes their conventions."""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.documentation import BLOCK, matches
from tests.harness.testbed import LOG_TAIL_CHARACTERS, ROOT, TIMEOUT_SECS

PROGRAM = os.environ["PROGRAM"]


def blocks_of(page):
    """Pairs of commands and their documented output."""
    blocks = BLOCK.findall(subprocess.check_output([PROGRAM, "docs", page], text=True))
    assert blocks, f"{page} has no commands"
    return blocks


def run_blocks(blocks, environment=None):
    """Runs the blocks in one shell, in an empty directory. Returns a description of the first failure, or None."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        home = Path(directory)
        for name in "bin", "work":
            (home / name).mkdir()
        (home / "bin/mcp-v8").symlink_to(PROGRAM)
        variables = {
            "HOME": directory,
            "LANG": "C.UTF-8",
            "PATH": f"{home}/bin:/usr/bin:/bin",
            "MCP_V8_VERIFY_STATES": "false",
            **(environment or {}),
        }
        python = f'python3() {{ PYTHONPATH="{ROOT}/sdk/python" "{sys.executable}" "$@"; }}\n'
        uses_library = any("import mcp_v8" in commands for commands, _ in blocks)
        script = "".join(f"exec >{home}/{number}.log\n{commands}" for number, (commands, _) in enumerate(blocks))
        if failure := run_shell((python if uses_library else "") + script, home, variables):
            logs = sorted([*home.glob("*.log"), *home.glob("work/*.log")])
            return failure + "".join(f"\n--- {log.name}\n{log.read_text()[-LOG_TAIL_CHARACTERS:]}" for log in logs)
        for number, (commands, expected) in enumerate(blocks):
            output = (home / f"{number}.log").read_text()
            if not matches(output, expected):
                return f"{commands}printed\n{output}\ninstead of\n{expected}"
    return None


def run_shell(script, home, variables):
    with (home / "stderr.log").open("w") as stderr:
        shell = subprocess.Popen(
            ["bash", "-euc", script], cwd=home / "work", env=variables, stdin=subprocess.DEVNULL, stderr=stderr, start_new_session=True
        )
    try:
        status = shell.wait(4 * TIMEOUT_SECS)
    except subprocess.TimeoutExpired:
        return "the commands timed out"
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
    return f"a command exited with status {status}" if status else None
