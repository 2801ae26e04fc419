"""Uses a binary through its commands and HTTP API, with patience for emulation.

    python3 -m tests.deploy.emulated.product PROGRAM DIRECTORY CHECK…

`create` leaves a session in DIRECTORY, and `migrate` takes it over on a machine of the other architecture.
`python` needs Pyodide's files in DIRECTORY/pyodide.
"""

import contextlib
import json
import os
import platform
import signal
import subprocess
import sys
import tempfile
import time
import traceback
import urllib.error
import urllib.request
from pathlib import Path

from tests.documentation import BLOCK, ROOT, matches
from tests.harness.testbed import Node, reserve_port, wait_until

PROGRAM, SHARED, *CHECKS = sys.argv[1:]
TIMEOUT_SECS = 900
POLLING = {"timeout_secs": TIMEOUT_SECS, "interval_secs": 0.5}
NODE_ARCH = {"aarch64": "arm64", "x86_64": "x64"}[platform.machine()]
# `f(address)` loads from a memory of one page.
OUT_OF_BOUNDS_LOAD = """const hex = '0061736d0100000001060160017f017f030201000503010001070501016600000a0901070020002802000b';
    const { f } = new WebAssembly.Instance(new WebAssembly.Module(Buffer.from(hex, 'hex'))).exports;
    try { f(65536) } catch (error) { error.name }"""
# Whether the matrix kernel's results have the same bits as those of a plain loop.
MATRIX_PRODUCT = """const values = new Float64Array(20000).map((_, i) => Math.sin(i));
    require('module')._multiplyMatrices(values, 8, 19, 300, 37, 0, 2400, 8, 48000, 8, 2400, 144000, 296, 8);
    const sum = (row, column) => values.slice(row * 300, row * 300 + 300).reduce((a, b, i) => a + b * values[6000 + column * 300 + i], 0);
    values.slice(18000, 18000 + 19 * 37).every((value, i) => value === sum(Math.floor(i / 37), i % 37))"""
RECURSIVE_FUNCTIONS = """import functools, json, sys
sys.setrecursionlimit(1_000_000)
count = functools.cache(lambda n: n and count(n - 1) + 1)
nest = lambda wrap: functools.reduce(lambda inner, _: wrap(inner), range(200_000), [])
"""


def command(*arguments):
    return subprocess.run([PROGRAM, *arguments], check=True, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_SECS).stdout


def call(url, body=None):
    request = urllib.request.Request(url, body and json.dumps(body).encode(), {"Content-Type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=TIMEOUT_SECS) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        return json.load(error)


def run(url, code, **fields):
    reply = call(f"{url}/api/exec", {"code": code, "session": "s", **fields})
    assert reply["status"] == "completed", reply
    return reply.get("result")


@contextlib.contextmanager
def node(directory, *flags, port=None, **variables):
    """Yields the URL of a ready node, and then kills it with SIGKILL."""
    server = Node(PROGRAM, *flags, directory=Path(directory), environment=os.environ | variables, port=port)
    server.timeout_secs = TIMEOUT_SECS
    with server:
        yield server.url


def sandbox(_directory):
    subprocess.run([PROGRAM, "sandbox", "--sandbox", "require", "--allow-commands"], check=True, timeout=TIMEOUT_SECS)


def readme(directory):
    blocks = BLOCK.findall((ROOT / "README.md").read_text())
    blocks += BLOCK.findall((ROOT / "docs/cluster.md").read_text().partition("## Failover example")[2])[:1]
    assert any("kill -9" in commands for commands, _ in blocks)
    script = "".join(f"exec >{number}.out\n{commands}\n" for number, (commands, _) in enumerate(blocks))
    with node(directory, port=8080), subprocess.Popen(["bash", "-euc", script], cwd=directory, start_new_session=True) as shell:
        try:
            # The failover example waits forever for a node that has exited, and only that node's log says why.
            with contextlib.suppress(subprocess.TimeoutExpired):
                shell.wait(TIMEOUT_SECS)
            assert shell.returncode == 0, "".join(log.read_text() for log in Path(directory).glob("*.log"))
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
    for number, (commands, shown) in enumerate(blocks):
        printed = Path(directory, f"{number}.out").read_text()
        print(printed)
        assert matches(printed, shown), commands


def crash(directory):
    """The node dies directly after its first run, and its successor captures another base image."""
    with node(directory) as url:
        run(url, "var n = 41")
    with node(directory, XDG_CACHE_HOME=directory) as url:
        assert run(url, "++n") == 42
        run(url, "0", session="new")
        assert call(f"{url}/api/sessions/new")["engine"] == call(f"{url}/api/sessions/s")["engine"]


def features(directory):
    port = reserve_port()
    with node(directory, "--allow-commands", "--allow-net", f"127.0.0.1:{port}", port=port) as url:
        assert run(url, "const a: string = process.arch; [a, require('os').machine()]") == [NODE_ARCH, platform.machine()]
        assert run(url, "(await fetch(input)).status", input=f"{url}/health") == 200
        assert run(url, "new (require('node:sqlite').DatabaseSync)('a.db').prepare('select 6 * 7 n').get().n") == 42
        assert run(url, MATRIX_PRODUCT) is True
        run(url, "uname -m >machine", language="bash")
        assert run(url, "require('fs').readFileSync('machine', 'utf8')") == f"{platform.machine()}\n"
        reply = call(f"{url}/api/exec", {"code": "function spin() { for (;;); } spin()", "timeout_ms": 5000})
        assert reply["status"] == "timed_out", reply
        task = "/api/tasks/" + call(f"{url}/api/tasks", {"code": "const n = 40; n + await signal('go')"})["task_id"]
        wait_until("the task to park", lambda: call(url + task).get("waiting", {}).get("parked"), **POLLING)
    with node(directory) as url:
        call(f"{url}{task}/signals/go", 2)
        wait_until("the task to end", lambda: call(url + task)["status"] in ("succeeded", "failed"), **POLLING)
        assert call(url + task)["report"]["result"] == 42


def python(directory):
    """Covers the code that depends on the architecture: stack switching, traps, and compiled WebAssembly in an image."""
    config = Path(directory, "config.toml")
    config.write_text(f'[python]\nruntime = "{SHARED}/pyodide"\npackages = []\n')
    with node(directory, "--config", config) as url:
        # The template's build outlasts the ten minutes that a request waits for it.
        probe = {"code": "0", "language": "python"}
        wait_until("the template", lambda: call(f"{url}/api/exec", probe).get("code") != "python_unavailable", timeout_secs=1800)
        print("the Python template is ready", flush=True)
        code = "import asyncio; totals = (sum(range(n)) for n in range(4, 9)); next(totals)"
        assert run(url, code, language="python") == 6
        assert run(url, "asyncio.run(asyncio.sleep(0.01, 42))", language="python") == 42
        assert run(url, "sum(n % 7 for n in range(70_000))", language="python") == 210_000
        assert run(url, OUT_OF_BOUNDS_LOAD) == "RuntimeError"
        for code in "json.loads('[' * 1_000_000)", "repr(nest(slice))", "count(500_000)":
            reply = call(f"{url}/api/exec", {"code": RECURSIVE_FUNCTIONS + code, "language": "python"})
            assert reply["error"]["name"] == "RecursionError", reply
        reply = call(f"{url}/api/exec", {"code": "while True: pass", "language": "python", "session": "s", "timeout_ms": 5000})
        assert reply["status"] == "timed_out", reply
    with node(directory, "--config", config) as url:
        command("session", "fork", "s", "copy", "--url", url)
        for session in "copy", "s":
            assert run(url, "await asyncio.sleep(0.01, next(totals))", language="python", session=session) == 10


def create(_directory):
    with node(SHARED) as url:
        run(url, "let n = 0; const next = () => ++n; require('fs').writeFileSync('n', '0')")


def migrate(_directory):
    with node(SHARED) as url:
        refusal = call(f"{url}/api/exec", {"code": "n", "session": "s"})
        print(refusal)
        assert refusal["code"] == "engine_unavailable" and "session migrate" in refusal["hint"]
        print(command("session", "migrate", "s", "--url", url))
        count = run(url, "var fs = require('fs'); fs.appendFileSync('n', `${next()}`); fs.readFileSync('n', 'utf8')")
        assert count == {"aarch64": "01", "x86_64": "012"}[platform.machine()], count


failed = []
for check in CHECKS:
    started = time.monotonic()
    try:
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
            globals()[check](scratch)
        print(f"{check} passed on {platform.machine()} in {time.monotonic() - started:.0f} s", flush=True)
    except (AssertionError, KeyError, OSError, subprocess.SubprocessError):
        traceback.print_exc()
        failed.append(check)
sys.exit(f"failed: {', '.join(failed)}" if failed else 0)
