"""The TypeScript library's local nodes, and its connections behind a proxy, to a frozen node and during a long request."""

import json
import os
import select
import signal
import socket
from pathlib import Path

import httpx
import mcp_v8
import pytest
from support import PROGRAM, WAIT_SECS, process
from typescript import DENO, NODE

from tests.harness.testbed import wait_until

OPEN_SHOP = """
const js = await local(input.directory, {binary: input.binary});
const refund = {needs_approval: true, execute: ({order}) => `refunded ${order}`};
const tool = await (await js.session("shop", {tools: {refund}})).codeTool();
"""
HOLD = "process.stdin.resume();"


@pytest.fixture
def options(tmp_path):
    return {"directory": str(tmp_path), "binary": str(PROGRAM)}


def node_pid(options):
    return int(Path(options["directory"], "mcp.lock").read_text())


def wait_for_stop(options):
    """Waits for the process, because a node that stops slowly is killed and leaves its socket behind."""
    try:
        descriptor = os.pidfd_open(node_pid(options))
    except ProcessLookupError:
        return
    try:
        assert select.select([descriptor], [], [], WAIT_SECS)[0], "the node did not stop"
    finally:
        os.close(descriptor)


def test_code_continues_in_another_process_after_a_kill(typescript, options):
    start = "console.log((await tool.run('await tools.refund({order: 7})')).task_id);"
    with process(*typescript.command(OPEN_SHOP + start + HOLD, **options)) as (_, task_id):
        pass
    wait_for_stop(options)
    resume = """
    const {approvals: [{approval_id}]} = await tool.resume(input.task_id);
    console.log((await tool.resume(input.task_id, {[approval_id]: true})).text);
    await js.close();
    await assert.rejects(js.run("1"), /closed/);
    """
    assert typescript(OPEN_SHOP + resume, task_id=task_id, **options) == "Result:\nrefunded 7\n"
    assert not Path(f"/proc/{node_pid(options)}").exists()


def test_clients_of_both_languages_share_a_node(typescript, options):
    start = """
    const [first, second] = await Promise.all([1, 2].map(() => local(input.directory, {binary: input.binary})));
    await (await first.session("s")).run("n = 42");
    await first.close();
    await assert.rejects(local(input.directory, {binary: input.binary, runs_max: 3}), /different options \\(runs_max\\)/);
    console.log(second.consoleUrl());
    """
    with process(*typescript.command(start + HOLD, **options)) as (_, link):
        js = mcp_v8.local(**options)
    with js:
        url, token = link.split("/ui/#token=")
        assert httpx.get(f"{url}/api/me", headers={"Authorization": f"Bearer {token}"}, trust_env=False).status_code == 200
        assert js.session("s").run("n").result == 42
    with mcp_v8.local(**options):
        read = "console.log((await (await (await local(input.directory, {binary: input.binary})).session('s')).run('n')).text)"
        assert typescript(read, **options) == "42\n"


def test_code_tools_report_a_run_whose_node_was_killed(typescript, options):
    def pay():
        pid = node_pid(options)
        os.kill(pid, signal.SIGKILL)
        wait_until("the node exits", lambda: not Path(f"/proc/{pid}").exists())

    def call():
        with mcp_v8.local(**options) as js:
            return mcp_v8.CodeTool(js.session("python", tools=[pay])).run("await tools.pay()", key="k")

    with pytest.raises(mcp_v8.OutcomeUnknownError):
        call()
    assert "was not run again" in call().text

    code = """
    const {readFileSync} = await import("node:fs");
    const pay = () => process.kill(Number(readFileSync(`${input.directory}/mcp.lock`)), "SIGKILL");
    const js = await local(input.directory, {binary: input.binary});
    const tool = await (await js.session("typescript", {tools: {pay}})).codeTool();
    console.log(await tool.run("await tools.pay()", {key: "k"}).then(reply => reply.text, error => error.name));
    await js.close();
    """
    assert typescript(code, **options) == "OutcomeUnknownError\n"
    assert "was not run again" in typescript(code, **options)


def test_node_stops_with_its_watchdog(typescript, options):
    code = """
    const js = await local(input.directory, {binary: input.binary});
    console.log("started");
    process.stdin.once("data", () => js.run("1").catch(error => console.log(error.message)));
    """
    # A killed watchdog cannot delete its scratch directory.
    with process(*typescript.command(code, **options), env={**os.environ, "TMPDIR": options["directory"]}) as (application, _):
        watchdog = int(Path(f"/proc/{node_pid(options)}/stat").read_text().rpartition(")")[2].split()[1])
        os.kill(watchdog, signal.SIGKILL)
        wait_for_stop(options)
        print(file=application.stdin, flush=True)
        assert "the local node has exited" in application.stdout.readline()


def test_bad_options_are_explained(typescript):
    code = """
    await assert.rejects(local({binary: input.binary}), /directory must be a string/);
    await assert.rejects(local(undefined, {binary: "/missing"}), /can't find the executable/);
    await assert.rejects(local(undefined, {binary: input.binary, http_port: 1}), /private/);
    await local(undefined, {binary: input.binary, no_such: true}).catch(error => console.log(error.message));
    """
    assert "--no-such" in typescript(code, binary=str(PROGRAM))


@pytest.mark.parametrize("runtime", [NODE, DENO], ids=["node", "deno"])
def test_loopback_requests_bypass_a_proxy(typescript, runtime, dead_url):
    code = """
    const js = await local(undefined, {binary: input.binary});
    const session = await js.session("s", {tools: {double: ({n}) => 2 * n}});
    await session.files.write("n", "21");
    console.log((await session.run("await tools.double({n: +require('fs').readFileSync('n')})")).text);
    await session.delete();
    await assert.rejects(session.info(), {name: "NotFoundError"});
    await js.close();
    """
    env = {"HTTP_PROXY": dead_url, "all_proxy": dead_url, "NODE_USE_ENV_PROXY": "1"}
    assert typescript(code, runtime=runtime, env=env, binary=str(PROGRAM)) == "42\n"


def test_requests_leave_a_frozen_node(typescript, node):
    code = """
    const cluster = () => connect(input.urls, {key: input.key, retry_ms: 120_000});
    const [session, run] = await Promise.all([cluster().session(), cluster().run("42")]);
    console.log(JSON.stringify([(await session.info()).commits, run.result, performance.now()]));
    """
    # As for a stopped process, the kernel accepts connections and nothing answers.
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        urls = [f"http://127.0.0.1:{frozen.getsockname()[1]}", node.url]
        commits, result, elapsed_ms = json.loads(typescript(code, urls=urls, key=node.key))
    assert (commits, result) == (0, 42)
    assert elapsed_ms < 300_000, "the request waited for its own timeout"


def test_setup_outlasts_the_timeout_of_fetch(typescript, node):
    code = """
    await (await fetch(`${input.url}/livez`)).text();
    const name = Symbol.for("undici.globalDispatcher.1");
    const original = globalThis[name];
    // Shortens the built-in 300 s, for writes only.
    const dispatch = (options, handler) => original.dispatch({headersTimeout: options.method === "PUT" ? 1 : 0, ...options}, handler);
    globalThis[name] = {dispatch};
    const js = connect(input.url, {key: input.key});
    console.log((await js.putTemplate("slow", {code: "await new Promise(resolve => setTimeout(resolve, 2000))"})).name);
    await js.deleteTemplate("slow");
    """
    assert typescript(code, url=node.url, key=node.key) == "slow\n"
