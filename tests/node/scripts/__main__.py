"""Runs the scripts in this folder's subfolders in the product.

    python3 -m tests.node.scripts PROGRAM [PATH_PREFIX…]

Each script runs in its own session and passes if all its runs complete. Comment lines control the runner:

    // --- next run              starts another run in the same session
    // --- next run, restored    the same, in a fork of the session, which is restored from its stored image
    // expect-status: failed     the status of this run, instead of `completed`
    // expect-reply: TEXT        text that the JSON reply of this run must contain
    // request: {…}              more fields for this run's request, such as `timeout_ms` or `files`

TESTS_SLOWDOWN multiplies the runner's timeouts, for an emulated machine. The runner then also reports its progress.
SCRIPTS_EXCLUDED lists scripts to leave out, separated by spaces. The runner names each of them.
"""

import json
import os
import re
import sys
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.harness.testbed import Node

FOLDER = Path(__file__).resolve().parent
SLOWDOWN = int(os.environ.get("TESTS_SLOWDOWN", "1"))
REPLY_TIMEOUT_SECS = 180 * SLOWDOWN
# A script asks for more because it is slow, and for less to test the timeout itself.
DEFAULT_TIMEOUT_MS = 30_000
SEPARATOR = re.compile(r"^// --- next run(, restored)?\n", re.MULTILINE)


def post(url, body):
    request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=REPLY_TIMEOUT_SECS) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        return {"status": f"HTTP {error.code}", "body": error.read().decode()}
    except TimeoutError:
        return {"status": f"no response within {REPLY_TIMEOUT_SECS} s"}


def directives(name, code):
    return re.findall(rf"^// {name}: (.*)$", code, re.MULTILINE)


def failure_of(url, script):
    """Returns why the script failed, or None."""
    session = re.sub(r"\W", "-", str(script.relative_to(FOLDER)))
    parts = [None, *SEPARATOR.split(script.read_text())]
    for number, (restored, code) in enumerate(zip(parts[::2], parts[1::2], strict=True), 1):
        if restored:
            forked = post(f"{url}/api/sessions", {"name": f"{session}-{number}", "from": session})
            session = f"{session}-{number}"
            if forked.get("name") != session:
                return f"fork before run {number}: {forked}"
        # Directives are removed, so that a reply that quotes the code cannot satisfy them.
        plain = re.sub(r"(?m)^// (expect-status|expect-reply|request): .*$", "", code)
        body = {"code": plain, "session": session, "language": "typescript" if script.suffix == ".ts" else "javascript"}
        for fields in directives("request", code):
            body.update(json.loads(fields))
        if body.get("timeout_ms", 0) > DEFAULT_TIMEOUT_MS:
            body["timeout_ms"] *= SLOWDOWN
        reply = post(f"{url}/api/exec", body)
        text = json.dumps(reply, ensure_ascii=False)
        status = (directives("expect-status", code) or ["completed"])[0]
        if reply.get("status") != status or not all(part in text for part in directives("expect-reply", code)):
            return f"run {number}: {text[:3000]}"
    return None


def run_script(url, script):
    started = time.monotonic()
    failure = failure_of(url, script)
    if SLOWDOWN > 1:
        print(f"{time.monotonic() - started:4.0f} s  {script.relative_to(FOLDER)}: {failure or 'passed'}", flush=True)
    return failure


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    program, *prefixes = sys.argv[1:]
    scripts = sorted([*FOLDER.glob("*/*.js"), *FOLDER.glob("*/*.ts")])
    scripts = [it for it in scripts if str(it.relative_to(FOLDER)).startswith(tuple(prefixes or [""]))]
    for name in os.environ.get("SCRIPTS_EXCLUDED", "").split():
        if FOLDER / name in scripts:
            scripts.remove(FOLDER / name)
            print(f"!!! SKIPPED {name}")
    if not scripts:
        sys.exit("no script matches")
    with Node(program, environment=os.environ) as node, ThreadPoolExecutor(2) as pool:
        first_run = {"code": "0", "session": "ready"}
        node.wait_until("a first session", lambda: post(f"{node.url}/api/exec", first_run).get("status") == "completed")
        failures = list(pool.map(lambda script: run_script(node.url, script), scripts))
    for script, failure in zip(scripts, failures, strict=True):
        if failure:
            print(f"FAILED {script.relative_to(FOLDER)}: {failure}")
    print(f"{failures.count(None)} of {len(scripts)} scripts passed")
    sys.exit(any(failures))


if __name__ == "__main__":
    main()
