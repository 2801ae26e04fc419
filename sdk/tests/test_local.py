"""The privacy and lifetime of the node that `local()` starts."""

import contextlib
import os
import select
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import mcp_v8
import pytest
from support import PROGRAM, WAIT_SECS, process
from testbed import wait_until

# The first fork exits normally, and the second outlives the application.
APPLICATION = """
import os, sys, mcp_v8
js = mcp_v8.local(binary=sys.argv[1])
if not os.fork():
    sys.exit()
os.wait()
if os.fork():
    print(js.run("1").result, flush=True)
sys.stdin.read()
"""


def children(pid):
    found = []
    for status in Path("/proc").glob("[0-9]*/status"):
        with contextlib.suppress(OSError):
            if f"\nPPid:\t{pid}\n" in status.read_text():
                found.append(int(status.parent.name))
    return found


def watchdog_and_node(application_pid):
    [watchdog] = [pid for pid in children(application_pid) if "_watchdog.py" in Path(f"/proc/{pid}/cmdline").read_text()]
    [node] = children(watchdog)
    return watchdog, node


@contextlib.contextmanager
def exits(pid):
    descriptor = os.pidfd_open(pid)
    yield
    assert select.select([descriptor], [], [], WAIT_SECS)[0], "the node is still running"
    os.close(descriptor)


def test_node_is_private_and_its_directory_persists(tmp_path, monkeypatch, dead_url):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path.parent))
    monkeypatch.setenv("MCP_V8_AUTH", "off")
    monkeypatch.setenv("http_proxy", dead_url)
    monkeypatch.setenv("no_proxy", "")
    with ThreadPoolExecutor() as pool:
        js = pool.submit(mcp_v8.local, tmp_path, binary=PROGRAM, verify_states=False).result()
    with exits(watchdog_and_node(os.getpid())[1]), js:
        js.session("a").run("let n = 1")
        for route in "/api/exec", "/mcp":
            assert httpx.post(js._node.url + route, json={"code": "1"}, trust_env=False, timeout=WAIT_SECS).status_code == 401
    with pytest.raises(mcp_v8.Error, match="closed"):
        js.run("1")

    with mcp_v8.local(tmp_path, binary=PROGRAM, verify_states=False) as js:
        session = js.session("a")
        assert session.run("n").result == 1
        watchdog, node = watchdog_and_node(os.getpid())
        with exits(node):
            os.kill(watchdog, signal.SIGKILL)
        with pytest.raises(mcp_v8.Error, match="has exited"):
            session.run("n")


def test_killed_application_leaves_nothing(tmp_path):
    with process(sys.executable, "-c", APPLICATION, PROGRAM, env={**os.environ, "TMPDIR": tmp_path}) as (application, _):
        [scratch] = tmp_path.iterdir()
        assert scratch.stat().st_mode & 0o077 == 0
        with exits(watchdog_and_node(application.pid)[1]):
            application.kill()
        wait_until("the directory to be removed", lambda: not scratch.exists())


def test_startup_errors(tmp_path):
    with pytest.raises(mcp_v8.Error, match="--allow-commands"):
        mcp_v8.local(binary=PROGRAM, allow_comands=True)
    with pytest.raises(mcp_v8.Error, match="install the server's wheel"):
        mcp_v8.local(binary=tmp_path / "missing")
    with pytest.raises(ValueError, match="private"):
        mcp_v8.local(binary=PROGRAM, auth="off")
