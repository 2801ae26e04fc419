"""Starts a node and talks to it, for the scripts in this directory."""

import contextlib
import json
import subprocess
import tempfile
import urllib.request
from pathlib import Path

TIMEOUT_SECS = 300
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def http(url, body=None):
    """Sends a GET, or a POST with JSON, and returns the JSON response."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"content-type": "application/json", "accept": "application/json, text/event-stream"}
    with opener.open(urllib.request.Request(url, data, headers), timeout=TIMEOUT_SECS) as response:
        return json.load(response)


@contextlib.contextmanager
def server(command, **options):
    """Runs a server whose first line of output ends with its URL."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **options) as process:
        try:
            words = process.stdout.readline().split()
            assert words, f"{command[0]} did not start"
            yield words[-1]
        finally:
            process.terminate()


@contextlib.contextmanager
def node(program, variables, config=""):
    """Runs a node with only the given variables. Yields its URL and its directory, which has `projects` and `log`."""
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        (directory / "projects").mkdir()
        (directory / "config.toml").write_text(config)
        environment = {**variables, "TMPDIR": name, "PROJECTS_PATH": str(directory / "projects")}
        command = [program, "--http-port", "0", "--config", directory / "config.toml", "--directory-path", directory / "data"]
        with (directory / "log").open("w") as log, server(command, env=environment, stdin=subprocess.DEVNULL, stderr=log) as url:
            try:
                yield url, directory
            except BaseException:
                print((directory / "log").read_text()[-3000:])
                raise


def cli(program, url, *arguments, code=0):
    """Runs `mcp-v8 agent`, checks its exit code, and returns the finished process."""
    command = [program, "agent", "--url", url, *arguments]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECS, env={}, check=False)
    assert ended.returncode == code, f"agent {arguments}: exit code {ended.returncode}\n{ended.stdout}{ended.stderr}"
    return ended
