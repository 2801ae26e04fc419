"""Output is the bytes that the code wrote, in their order, as they are written."""

import contextlib
import http.client
import json
import random
import re
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from tests.harness.testbed import TIMEOUT_SECS, wait_until

from .client import Client, unique

PAUSE = "await new Promise(setImmediate);"
FOREVER = {"javascript": "await new Promise(done => setTimeout(done, 1e6))", "bash": "sleep 1000"}
PREFIX = re.compile(r"\[(INFO|WARN|ERROR)\] ")


def events(api: Client, route: str, body: object, *headers: tuple[str, str]) -> Iterator[tuple[str, Any]]:
    """Closing the generator closes the connection."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", api.port, timeout=TIMEOUT_SECS)) as connection:
        all_headers = {"Content-Type": "application/json", "Accept": "text/event-stream", **dict(api.headers), **dict(headers)}
        connection.request("POST", route, json.dumps(body), all_headers)
        name = ""
        for line in connection.getresponse():
            if line.startswith(b"event:"):
                name = line[6:].strip().decode()
            elif line.startswith(b"data:") and line[5:].strip():
                yield name, json.loads(line[5:])


def added_text(name: str, data: Any) -> str:
    return {"line": data.get("rest", f"{data.get('text')}\n"), "partial": data.get("text")}.get(name) or ""


def random_writes(seed: int) -> str:
    """A program that pauses between writes to both streams, and splits characters."""
    generator = random.Random(seed)
    calls = "console.log", "console.info", "console.error", "process.stdout.write", "process.stderr.write"
    texts = "", "12", "\n", "b\nc", "é\n", "\r5%", "7%\r", "\r\n"
    others = (
        "process.stdout.write('6869', 'hex');",
        f"process.stdout.write(Buffer.from([0xe2, 0x82])); {PAUSE} process.stdout.write(Buffer.from([0xac]));",
        "fs.writeSync(1, 'fd');",
        PAUSE,
    )
    writes = (f"{generator.choice(calls)}({json.dumps(generator.choice(texts))}); {generator.choice(others)}" for _ in range(12))
    return "\n".join(["const fs = await import('node:fs');", *writes, "console.log('end');"])


def test_random_writes_equal_those_of_node(api, tmp_path):
    for seed in range(6):
        code = random_writes(seed)
        with open(tmp_path / "native", "w+b") as native:
            subprocess.run(["node", "--input-type=module", "-e", code], stdout=native, stderr=native, check=True)
            native.seek(0)
            expected = native.read().decode()
        stream = list(events(api, "/api/exec", {"code": code}))
        assert PREFIX.sub("", stream[-1][1]["output"]) == expected, seed
        assert "".join(added_text(*event) for event in stream) == expected, seed


def test_a_piped_file_keeps_its_lines(api):
    rows = "".join(f"{number},1234567\n" for number in range(9000))
    code = "require('fs').createReadStream('a.csv').pipe(process.stdout); 0"
    stream = list(events(api, "/api/exec", {"code": code, "files": {"a.csv": rows}}))
    assert stream[-1][1]["output"] == rows
    assert "".join(data["text"] + "\n" for name, data in stream if name == "line") == rows


@pytest.mark.parametrize("text", ["\r25%", "25%\r", "Loading"])
@pytest.mark.parametrize("language", FOREVER)
def test_an_unfinished_line_is_visible_while_the_code_runs(api, language, text):
    write = f"printf %s '{text}'" if language == "bash" else f"process.stdout.write({json.dumps(text)})"
    with contextlib.closing(events(api, "/api/exec", {"code": f"{write}; {FOREVER[language]}", "language": language})) as stream:
        path = f"/api/executions/{next(stream)[1]['execution_id']}"
        name, data = next(stream)
        assert (name, data["text"]) == ("line" if "\r" in text else "partial", text)
        assert api.call("GET", f"{path}/output", byte_offset=0)["data"] == text
        assert api.call("GET", f"{path}/output")["data"] == ""
        api.call("POST", f"{path}/cancel")
        assert list(stream)[-1][1]["output"] == f"{text}\n"


def test_mcp_progress_has_the_latest_state(api):
    code = rf"process.stdout.write('\r25%'); process.stdout.write('\r50%'); {FOREVER['javascript']}"
    params = {"name": "run_js", "arguments": {"code": code, "timeout_ms": 3000}, "_meta": {"progressToken": 1}}
    call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
    stream = events(api, "/mcp", call, ("Accept", "application/json, text/event-stream"), ("MCP-Protocol-Version", "2025-06-18"))
    assert any(data.get("params", {}).get("message") == "50%" for _, data in stream)


def test_the_end_of_a_flood_survives_a_timeout(api):
    run = api.run("for (let i = 0; i < 9000; i++) process.stdout.write('x'); process.stdout.write('end'); for (;;);", timeout_ms=2000)
    assert (run["status"], run["output"]) == ("timed_out", "x" * 9000 + "end\n")


def test_single_bytes_make_few_events(api):
    stream = list(events(api, "/api/exec", {"code": "for (let i = 0; i < 50000; i++) process.stdout.write('x')"}))
    assert [data["text"] for name, data in stream if name == "line"] == ["x" * 50000]
    assert len(stream) < 2000


def test_a_line_continues_across_the_steps_of_a_task(api):
    code = "process.stderr.write('12'); await signal('go'); process.stderr.write('50'); await sleep(1); process.stderr.write('!')"
    path = f"/api/tasks/{api.call('POST', '/api/tasks', {'code': code})['task_id']}"
    wait_until("the task waits", lambda: api.call("GET", path).get("waiting", {}).get("parked"))
    assert api.call("GET", f"{path}/log", byte_offset=0)["data"] == "[ERROR] 12"
    api.call("POST", f"{path}/signals/go", 1)
    assert api.call("GET", path, wait=60)["report"]["output"] == "[ERROR] 1250!\n"


def test_python_in_a_command_is_not_buffered(api):
    assert api.run("python3 -c \"print('loading'); 1/0\"", language="bash")["output"].startswith("loading\nTraceback")
    session = {"language": "bash", "session": unique(), "keep_processes": True}
    api.run("python3 -c \"import time; print('step'); time.sleep(1000)\" &", **session)
    assert api.run("until grep step /var/log/background.log; do sleep 0.05; done", **session)["status"] == "completed"
    api.call("DELETE", f"/api/sessions/{session['session']}")


def test_the_command_line_prints_the_same(node, key, api):
    code = "process.stdout.write('12'); await sleep(60); console.log(50); process.stderr.write('\\r1'); process.stderr.write('\\r2')"
    for where in [], ["--url", node.url]:
        done = subprocess.run(
            [node.program, "exec", *where, f"{code}; 7"], env=node.environment | {"MCP_V8_TOKEN": key}, capture_output=True
        )
        assert done.stdout.decode() == "1250\n[ERROR] \r1\r2\n7\n" == api.run(code)["output"] + "7\n"


def test_a_long_console_call_is_limited_only_by_output_bytes(api):
    code = "console.warn('é'.repeat(1_500_000), 'end')"
    is_whole = api.run(code, output_bytes=4_000_000)["output"] == f"[WARN] {'é' * 1_500_000} end\n"
    assert is_whole
    assert api.run(code)["output"].endswith("é end\n")
