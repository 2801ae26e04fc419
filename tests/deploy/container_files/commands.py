"""Runs commands to completion."""

import subprocess

from tests.harness.testbed import TIMEOUT_SECS, Argument


def run(*command: Argument, **options) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_SECS, **options)


def output(*command: Argument, **options) -> str:
    """Expects success, and returns the standard output."""
    done = run(*command, **options)
    assert done.returncode == 0, f"{' '.join(map(str, command))} exited with status {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout.strip()
