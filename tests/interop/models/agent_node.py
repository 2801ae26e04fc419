"""Configures a node and talks to it, for the scripts in this directory."""

import json
import subprocess
import urllib.request

from tests.harness.testbed import Node

TIMEOUT_SECS = 300
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def http(url, body=None):
    """Sends a GET, or a POST with JSON, and returns the JSON response."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"content-type": "application/json", "accept": "application/json, text/event-stream"}
    with opener.open(urllib.request.Request(url, data, headers), timeout=TIMEOUT_SECS) as response:
        return json.load(response)


def configured_node(program, variables, config):
    """Returns a node whose projects are in the subdirectory `projects`."""
    node = Node(program, "--config=config.toml", environment=variables)
    node.environment["PROJECTS_PATH"] = str(node.directory / "projects")
    (node.directory / "projects").mkdir()
    (node.directory / "config.toml").write_text(config)
    return node


def cli(program, url, *arguments, code=0):
    """Runs `mcp-v8 agent`, checks its exit code, and returns the finished process."""
    command = [program, "agent", "--url", url, *arguments]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECS, env={}, check=False)
    assert ended.returncode == code, f"agent {arguments}: exit code {ended.returncode}\n{ended.stdout}{ended.stderr}"
    return ended
