"""The privacy and lifetime of the node that `local()` starts."""

import contextlib
import os
import select
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import mcp_v8
import pytest
from support import PROGRAM, WAIT_SECS, output_of, process

from tests.harness.testbed import wait_until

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
SHARING_APPLICATION = """
import sys, mcp_v8
js = mcp_v8.local("data", binary=sys.argv[1], verify_states=False)
for code in sys.stdin:
    print(js.session("shared").run(code).result, flush=True)
"""
# The child first uses the client after the parent has stopped the node.
DAEMON = """
import os, sys, mcp_v8
js = mcp_v8.local("data", binary=sys.argv[1], verify_states=False)
session = js.session()
session.run("let n = 7")
reader, writer = os.pipe()
if os.fork():
    js.close()
    os.write(writer, b".")
    sys.exit(os.wait()[1])
os.read(reader, 1)
os.chdir("/")
print(session.run("n").result)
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


def test_processes_share_a_directory_until_the_last_one_leaves(tmp_path):
    def count(application):
        print("var n = (n ?? 0) + 1; n", file=application.stdin, flush=True)
        return int(application.stdout.readline())

    directory = tmp_path / "data"
    command = [sys.executable, "-c", SHARING_APPLICATION, PROGRAM]
    with contextlib.ExitStack() as stack:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        applications = [stack.enter_context(subprocess.Popen(command, cwd=tmp_path, **pipes)) for _ in range(3)]
        assert [count(application) for application in applications] == [1, 2, 3]
        assert [path.stat().st_mode & 0o077 for path in (directory, directory / "lib.sock")] == [0, 0]
        with pytest.raises(mcp_v8.Error, match=r"different options \(allow_commands, env.TOKEN, verify_states\)"):
            mcp_v8.local(directory, binary=PROGRAM, allow_commands=True, env={"TOKEN": "secret"})
        second, last, starter = sorted(applications, key=lambda application: len(children(application.pid)))
        with exits(watchdog_and_node(starter.pid)[1]):
            starter.kill()
            starter.wait()
            assert count(second) == 4
            second.communicate(timeout=WAIT_SECS)
            assert count(last) == 5
            last.kill()


def test_fork_outlives_its_parents_node(tmp_path):
    assert output_of(sys.executable, "-c", DAEMON, PROGRAM, cwd=tmp_path) == "7\n"


def test_console_link_and_recovery_from_a_killed_node(tmp_path):
    with mcp_v8.local(tmp_path, binary=PROGRAM) as first, mcp_v8.local(tmp_path, binary=PROGRAM) as second:
        session = first.session(tools=[mcp_v8.Tool(lambda: "paid", name="pay", needs_approval=True)])
        task = session.start_task("await tools.pay()")
        [approval] = task.wait(WAIT_SECS).waiting.approvals
        url, token = second.console_url().split("/ui/#token=")
        with mcp_v8.connect(url, key=token) as console:
            assert [info.name for info in console.sessions()] == [session.name]
            console.decide(approval, approve=True)
        assert task.result(WAIT_SECS) == "paid"
        watchdog, node = watchdog_and_node(os.getpid())
        with exits(watchdog):
            os.kill(node, signal.SIGKILL)
        with pytest.raises(mcp_v8.Error, match="has exited"):
            second.run("1")
        with mcp_v8.local(tmp_path, binary=PROGRAM) as third:
            assert third.task(task.id).result(WAIT_SECS) == "paid"


def test_startup_errors(tmp_path):
    with pytest.raises(mcp_v8.Error, match="--allow-commands"):
        mcp_v8.local(binary=PROGRAM, allow_comands=True)
    with pytest.raises(mcp_v8.Error, match="install the server's wheel"):
        mcp_v8.local(binary=tmp_path / "missing")
    with pytest.raises(ValueError, match="private"):
        mcp_v8.local(binary=PROGRAM, auth="off")


def test_a_directory_with_a_long_path_is_shared(tmp_path):
    directory = tmp_path / ("long" * 50) / ("path" * 50)
    directory.mkdir(parents=True)
    with mcp_v8.local(directory, binary=PROGRAM) as first, mcp_v8.local(directory, binary=PROGRAM) as second:
        first.session("shared").run("let n = 7")
        assert second.session("shared").run("n").result == 7
