"""The Python library under gunicorn, in Jupyter, with several event loops and behind a proxy."""

import asyncio
import contextvars
import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer

import httpx
import mcp_v8
import pytest
from jupyter_client.manager import start_new_kernel
from support import PROGRAM, WAIT_SECS, serving

from tests.harness.testbed import Process, reserve_port, responds

# The master uses its connections and the tools' event loop before it forks. The barrier needs a request in each worker.
WEB_APPLICATION = """
import multiprocessing, os, mcp_v8
async def pid():
    return os.getpid()
js = mcp_v8.local(binary=os.environ["PROGRAM"], verify_states=False)
sessions = {f"/{name}": js.session(name, tools=[pid]) for name in "ab"}
for session in sessions.values():
    session.run("await tools.pid()", files={"who": session.name})
both_workers = multiprocessing.Barrier(2)

def application(request, respond):
    respond("200 OK", [])
    if session := sessions.get(request["PATH_INFO"]):
        both_workers.wait()
        yield b"".join(session.files.read("who") for _ in range(5))
        yield b" %d" % session.run("await tools.pid()").result
"""
FIRST_CELL = """
import asyncio, os, httpx, mcp_v8
mcp_v8._execution.CANCEL_SECS_MAX = 180
url = os.environ["NODE_URL"]
shared = httpx.AsyncClient(trust_env=False, timeout=None)
async def status():
    return (await shared.get(f"{url}/livez")).status_code
async def hang():
    print("waiting", flush=True)
    await asyncio.Event().wait()
session = mcp_v8.connect(url).session(tools=[status, hang])
print(session.run("[await tools.status(), await tools.status()]").result)
"""


def test_gunicorn_with_preload(tmp_path):
    def worker_pid(name):
        files, pid = httpx.get(f"http://127.0.0.1:{port}/{name}", trust_env=False, timeout=WAIT_SECS).text.split()
        assert files == name * 5
        return int(pid)

    (tmp_path / "web.py").write_text(WEB_APPLICATION)
    port = reserve_port()
    flags = ["--preload", "--workers=2", "--timeout=0", "--no-control-socket", f"--bind=127.0.0.1:{port}", f"--chdir={tmp_path}"]
    environment = {"PROGRAM": str(PROGRAM), "PYTHONPATH": os.environ["PYTHONPATH"]}
    with Process(sys.executable, "-m", "gunicorn", *flags, "web", environment=environment) as server, ThreadPoolExecutor() as pool:
        server.wait_until("a response", lambda: responds(port, "/"))
        killed, survivor = pool.map(worker_pid, "ab")
        os.kill(killed, signal.SIGKILL)
        assert set(pool.map(worker_pid, "ab")) & {killed, survivor} == {survivor}
        assert server.stop() == 0


def test_jupyter_kernel(node, tmp_path):
    def cell(code):
        """Returns a cell's output, or the name of its exception. Interrupts the cell once it waits."""
        printed = []

        def on_message(message):
            printed.append(message["content"].get("text", ""))
            if "waiting" in printed[-1]:
                manager.interrupt_kernel()

        reply = kernel.execute_interactive(code, output_hook=on_message, timeout=WAIT_SECS, stop_on_error=False)
        return reply["content"].get("ename") or "".join(printed)

    environment = {**os.environ, "NODE_URL": node.url, "MCP_V8_TOKEN": node.key, "IPYTHONDIR": str(tmp_path)}
    manager, kernel = start_new_kernel(startup_timeout=WAIT_SECS, env=environment)
    try:
        assert cell(FIRST_CELL) == "[200, 200]\n"
        assert cell("session.run('var a = 1; await tools.hang()')") == "KeyboardInterrupt"
        assert cell("print(session.run('[typeof a, await tools.status()]').result)") == "['undefined', 200]\n"
        assert cell("print((await mcp_v8.connect_async(url).run('1')).result)") == "1\n"
    finally:
        kernel.stop_channels()
        manager.shutdown_kernel(now=True)


def test_coroutines_of_the_blocking_client_nest_and_see_context_variables(js):
    user = contextvars.ContextVar("user")
    lines = []

    async def inner():
        return user.get()

    async def outer():
        return js.run("await tools.inner()", tools=[inner]).result

    async def leave():
        sys.exit()

    async def on_output(line):
        lines.append(line)

    with pytest.raises(SystemExit):
        js.run("await tools.leave()", tools=[leave])
    user.set("ann")
    js.run("console.log(await tools.outer())", tools=[outer], on_output=on_output)
    assert lines == ["ann"]


def test_asynchronous_client_outlives_an_event_loop(node):
    js = mcp_v8.connect_async(node.url, key=node.key)
    with ThreadPoolExecutor(1) as pool:
        assert [run.result for run in pool.map(asyncio.run, [js.run("1"), js.run("2")])] == [1, 2]
        pool.submit(asyncio.run, js.close()).result()


@pytest.mark.parametrize("variable", ["HTTP_PROXY", "all_proxy"])
def test_proxy_gets_only_remote_requests(node, monkeypatch, variable):
    remote = "http://node.invalid"
    requests = []

    class Gateway(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(self.path)
            self.send_error(502)

    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    with serving(HTTPServer(("127.0.0.1", 0), Gateway)) as gateway:
        monkeypatch.setenv(variable, f"http://127.0.0.1:{gateway.server_port}")
        with mcp_v8.connect(remote, retry_secs=0) as js, pytest.raises(mcp_v8.ApiError, match=variable.upper()):
            list(js.templates())
        for urls in [remote, node.url], [node.url.replace("127.0.0.1", "localhost")]:
            with mcp_v8.connect(urls, key=node.key) as js:
                assert list(js.sessions(prefix="no such name")) == []
        assert requests and all(request.startswith(remote) for request in requests)
        monkeypatch.setenv(variable, f"socks5://127.0.0.1:{gateway.server_port}")
        with mcp_v8.connect(node.url, key=node.key) as js:
            assert js.run("1").result == 1
