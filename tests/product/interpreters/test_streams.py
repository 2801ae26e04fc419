"""`separate_output` in JavaScript."""

import json
import random
import subprocess

from .client import unique

CALLS = {
    "console.log": ("stdout", "\n"),
    "console.info": ("stdout", "\n"),
    "console.warn": ("stderr", "\n"),
    "console.error": ("stderr", "\n"),
    "process.stdout.write": ("stdout", ""),
    "process.stderr.write": ("stderr", ""),
}
TEXTS = ["", "a", "\n", "b\nc", "é\n", "[ERROR] d", "\r\n\n"]


def streams(run):
    return run["stdout"], run["stderr"]


def test_random_writes_are_exact(api):
    for seed in range(25):
        generator = random.Random(seed)
        expected = {"stdout": "", "stderr": ""}
        code = ""
        for _ in range(20):
            call, (stream, end) = generator.choice(list(CALLS.items()))
            text = generator.choice(TEXTS)
            expected[stream] += text + end
            code += f"{call}({json.dumps(text)}); {generator.choice(['', 'await new Promise(setImmediate);'])}\n"
        assert streams(api.run(code, separate_output=True)) == tuple(expected.values()), seed


def test_streams_are_stored_with_a_session_run(api):
    fields = {"session": unique(), "idempotency_key": "once", "separate_output": True}
    code = "console.log('out'); process.stderr.write('err')"
    first = api.run(code, **fields)
    assert (*streams(first), first["output"]) == ("out\n", "err", "out\n[ERROR] err\n")
    assert streams(api.run(code, **fields)) == streams(first)
    assert "stdout" not in api.run(code, session=fields["session"])
    stopped = api.run("process.stdout.write('begun'); for (;;);", session=fields["session"], separate_output=True, timeout_ms=1000)
    assert (stopped["status"], *streams(stopped)) == ("timed_out", "begun", "")


def test_each_stream_is_limited(api):
    run = api.run("console.log('€'.repeat(400)); console.error('whole')", separate_output=True, output_bytes=1024)
    assert (*streams(run), run["streams_truncated"]) == ("€" * 341, "whole\n", True)


def test_a_long_console_call_is_whole(api):
    # A surrogate pair lies across the first million characters.
    text = "x" + "😀" * 600_000
    calls = {
        "console.log(text)": (f"{text}\n", ""),
        "console.warn(text)": ("", f"{text}\n"),
        "console.log('a', text, 1)": (f"a {text} 1\n", ""),
        "console.log('<%s>', text, [1])": (f"<{text}> [ 1 ]\n", ""),
        "console.log('%j', text)": (f'"{text}"\n', ""),
        "console.group(); console.info(text)": (f"  {text}\n", ""),
    }
    for call, expected in calls.items():
        run = api.run(f"const text = 'x' + '😀'.repeat(600_000); {call}", separate_output=True, output_bytes=3_000_000)
        is_whole = streams(run) == expected
        assert is_whole, call


def test_a_trace_goes_to_standard_error(api):
    stdout, stderr = streams(api.run("console.trace('here')", separate_output=True))
    assert (stdout, stderr.splitlines()[0]) == ("", "Trace: here")


def test_a_child_process_keeps_its_own_streams(api):
    code = "console.log(require('child_process').execSync('echo child', { encoding: 'utf8' }).toUpperCase().trim())"
    assert streams(api.run(code, separate_output=True)) == ("CHILD\n", "")


def test_a_task_refuses_the_option(api):
    response = api.send("POST", "/api/tasks", {"code": "1", "separate_output": True})
    assert (*response.problem, response.json["field"]) == (400, "invalid_request", "separate_output")


def test_the_command_line_passes_both_streams_on(node, key):
    for where in [], ["--url", node.url]:
        command = [node.program, "exec", *where, "--separate-output", "process.stdout.write('out'); console.error('err'); 42"]
        done = subprocess.run(command, env=node.environment | {"MCP_V8_TOKEN": key}, capture_output=True, text=True, check=True)
        assert (done.stdout, done.stderr) == ("out", "err\n")
