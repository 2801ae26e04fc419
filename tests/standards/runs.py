"""How files of the suite run: on a server, by a command, and on Node."""
import contextlib
import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
import threading

from suite import HERE, SHARED, read

sys.path.append(SHARED)
import run as shared  # noqa: E402  how a script runs on the product and on Node, and what it reports

PASS, END = 0, "(comes to its end)"
HTTP_PORT, WEBSOCKET_PORT = 18770, 18771
ALLOWED = f"127.0.0.1:{HTTP_PORT},127.0.0.1:{WEBSOCKET_PORT},localhost:{HTTP_PORT}"
# Node has these behind flags; it is compared with what it can do.
os.environ["NODE_OPTIONS"] = "--experimental-websocket --experimental-eventsource"


@contextlib.contextmanager
def started(command, pattern):
    """A process that ends with the block. Begins when it has said something; gives what matched."""
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                               errors="replace")
    said, found = "", None
    try:
        while not found:
            line = process.stdout.readline()
            if not line:
                sys.exit(f"{' '.join(command)} did not start:\n{said}")
            said, found = said + line, re.search(pattern, line)
        # What it says later goes nowhere, but must not fill the pipe.
        threading.Thread(target=lambda: [None for _ in process.stdout], daemon=True).start()
        yield found[0]
    finally:
        process.terminate()
        process.wait()


def server_of(suite_root):
    return started([sys.executable, os.path.join(HERE, "server.py"), suite_root, str(HTTP_PORT), str(WEBSOCKET_PORT)], "^ready")


def product(program):
    return started([program, "--stateless", "--http-port", "0", "--allow-net", ALLOWED], r"http://127\.0\.0\.1:\d+")


def by_command(command, code):
    with tempfile.NamedTemporaryFile("w", suffix=".js", encoding="utf-8") as file:
        file.write(code)
        file.flush()
        try:
            ended = subprocess.run([*shlex.split(command), file.name], capture_output=True, text=True, errors="replace", timeout=130)
        except subprocess.TimeoutExpired as error:
            return (error.stdout or b"").decode(errors="replace"), "timeout"
    return ended.stdout, ended.returncode and (ended.stdout + ended.stderr)[-500:]


def subtests(output, error):
    """{subtest: [status, message]}, with one more that says whether the file came to its end."""
    result = shared.outcome(output, error)
    tests, done = dict(result["tests"]), result["done"]
    message = result["error"] or (done[2] if done else "it ended early")
    tests[END] = [PASS if done and done[1] == PASS else 1, str(message)[:400]]
    for number in range(result["good"]):
        tests[f"(good {number})"] = [PASS, ""]
    return tests


def merged(parts):
    """Results of a file that ran in parts. It comes to its end when all of them do."""
    tests = {}
    for part in parts:
        end = tests.get(END, [PASS])
        tests.update(part)
        if end[0] != PASS:
            tests[END] = end
    return tests


class Runs:
    """Runs files of the suite, on a server at `url` or by `command`, and on Node if `store` says where to keep what it did."""

    def __init__(self, suite, url, command, store):
        self.suite, self.url, self.command, self.store = suite, url, command, store
        self.node = json.loads(read(store)) if store and os.path.exists(store) else {}

    def product(self, code):
        return by_command(self.command, code) if self.command else shared.on_product(self.url, code)

    def one(self, name):
        """{file: {host: {subtest: [status, message]}}}"""
        if name.endswith(".html") and name.startswith("encoding/"):
            scripts = [shared.table(self.suite.root, name)]
        else:
            scripts = [self.suite.script(name, query=query) for query in self.suite.queries(name)]
        results = {"product": merged(subtests(*self.product(script)) for script in scripts)}
        if self.store:
            results["node"] = merged(self.on_node(script) for script in scripts)
        return {name: results}

    def on_node(self, script):
        key = hashlib.sha256(script.encode("utf-8", "surrogatepass")).hexdigest()
        if key not in self.node:
            self.node[key] = subtests(*shared.on_node(script))
        return self.node[key]

    def together(self, names):
        """Several files as one script, on the product alone."""
        results = {name: {"product": {}} for name in names}
        for subtest, result in subtests(*self.product(self.suite.script(*names))).items():
            name, _, subtest = subtest.rpartition("\t")
            results[name or names[0]]["product"][subtest] = result
        return results

    def keep(self):
        if self.store:
            with open(self.store, "w") as file:
                json.dump(self.node, file)
