"""Paths and helpers that the tests share."""

import contextlib
import os
import re
import subprocess
import threading
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = Path(os.environ["PROGRAM"]).resolve()
WAIT_SECS = 180


def output_of(*command, **options):
    ended = subprocess.run(command, capture_output=True, text=True, timeout=2 * WAIT_SECS, check=False, **options)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout


@contextlib.contextmanager
def process(*command, **options):
    """Yields a process and the last word of its first line of output."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **options) as child:
        try:
            words = child.stdout.readline().split()
            assert words, f"{command} did not start"
            yield child, words[-1]
        finally:
            child.kill()


@contextlib.contextmanager
def serving(server):
    threading.Thread(target=server.serve_forever, args=[0.05]).start()
    with server:
        try:
            yield server
        finally:
            server.shutdown()


def examples(page, language):
    """Returns a page's code blocks as one program, and the output that its comments after `print` announce."""
    code = "\n".join(re.findall(rf"^```{language}\n(.*?)^```", (ROOT / page).read_text(), re.M | re.S))
    expected = re.findall(r"(?:print|console\.log)\(.*(?:#|//) (.*)", code)
    assert expected, f"{page} has no {language} example"
    return code, "".join(f"{line}\n" for line in expected)


def orders(customer: str) -> list[dict[str, int]]:
    """Lists a customer's orders."""
    return [{"total": 40}, {"total": 2}] if customer == "c1" else []
