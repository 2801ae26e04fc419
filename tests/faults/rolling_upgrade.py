"""A rolling upgrade under load: python3 -m tests.faults.rolling_upgrade PROGRAM

Starts three nodes of the previous release on loopback, and upgrades them one at a time to PROGRAM as the manual
describes. Meanwhile clients run code and tasks in sessions, and durable programs send POSTs and wait for signals. The
exit code is 0 if every task succeeded and nothing was lost or done twice. Unpacking the release needs zstd.
"""
import collections
import contextlib
import functools
import http.client
import http.server
import itertools
import json
import random
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import ClassVar

from tests.harness import releases, testbed

PATIENCE_SECS = 90
LOAD_SECS_PER_PHASE = 4
OPERATIONS_PER_CLIENT_MAX = 2000
SESSIONS = ["s1", "s2", "s3"]
# The delta and the code of such a run each get a blob, which this release compresses.
LARGE_RUN = "; globalThis.rows = Array.from({ length: 10000 }, (_, i) => ({ i, pair: [i, list] })); 0 // " + "x" * 20_000
LARGE_RUN_PERIOD = 10
COMPRESSED_PREFIXES = (b"mcpv8hsz", b"mcpv8rcz")
PROGRAM = """
    const post = step => fetch(`${input.host}/${input.name}/${step}`, { method: "POST" }).then(reply => reply.text());
    await post(1);
    await sleep("1s");
    const value = await signal("go");
    await post(2);
    value"""

until = functools.partial(testbed.wait_until, timeout_secs=PATIENCE_SECS, interval_secs=0.1)


class CountingHost(http.server.BaseHTTPRequestHandler):
    posts: ClassVar[list[str]] = []

    def do_POST(self):
        self.posts.append(self.path)
        time.sleep(0.2)  # Keeps requests in flight while nodes stop.
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class Node(testbed.Node):
    timeout_secs = PATIENCE_SECS

    def request(self, method, path, body=None, key=None):
        """Returns the reply's JSON, or None if the request should be retried."""
        headers = {"Content-Type": "application/json", **({"Idempotency-Key": key} if key else {})}
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=30)) as connection:
            try:
                connection.request(method, path, None if body is None else json.dumps(body), headers)
                reply = connection.getresponse()
                text = reply.read()
            except (OSError, http.client.HTTPException):
                return None
        if reply.status in (429, 503, 504):
            return None
        assert reply.status < 300, f"{self.name}: {method} {path}: {reply.status} {text}"
        if path == "/metrics":
            return text.decode()
        return json.loads(text)

    def compressed_prefixes(self) -> set[bytes]:
        prefixes = set()
        for path in (self.data / "blobs").glob("??/*"):
            with contextlib.suppress(FileNotFoundError), path.open("rb") as blob:
                prefixes.add(blob.read(8))
        return prefixes.intersection(COMPRESSED_PREFIXES)

    def packed_runs(self) -> int:
        lines = until("the metrics", lambda: self.request("GET", "/metrics")).splitlines()
        return sum(int(line.split()[1]) for line in lines if line.startswith("mcp_v8_history_packed_runs_total"))


class Upgrade(contextlib.ExitStack):
    def __init__(self, program, directory, host):
        super().__init__()
        self.program, self.directory, self.host = program, directory, host
        self.network_flag = f"--allow-net={host.removeprefix('http://')}"
        self.stop = threading.Event()
        self.numbers = itertools.count(1)
        self.appended = {session: [] for session in SESSIONS}
        self.tasks, self.programs = [], {}

    def start_release(self):
        released = releases.released(releases.PREVIOUS_FORMAT, self.directory)
        self.cluster = self.enter_context(testbed.Cluster(released, "--runs-max=8", self.network_flag, timing=(), node_type=Node))
        self.nodes = self.cluster.nodes
        for node, session in zip(self.nodes, SESSIONS, strict=True):
            body = {"session": session, "code": "globalThis.list = []"}
            until("a session", lambda node=node, body=body: node.request("POST", "/api/exec", body))

    def admin(self, *words):
        def attempt():
            done = subprocess.run([self.program, "admin", "--endpoints", self.cluster.endpoints, *words], capture_output=True, text=True)
            if done.returncode:
                print(f"retrying admin {' '.join(words)}: {(done.stderr or done.stdout).strip()[-200:]}")
            return done if done.returncode == 0 else None

        return until(f"admin {' '.join(words)}", attempt).stdout

    def request(self, method, path, body=None, key=None):
        """Retries on any node, as a client behind a load balancer does."""
        return until(f"{method} {path}", lambda: random.choice(self.nodes).request(method, path, body, key))

    def run_in_session(self):
        number, session = next(self.numbers), random.choice(SESSIONS)
        body = {"session": session, "code": f"list.push({number})"}
        if number % LARGE_RUN_PERIOD == 0:
            body["code"] += LARGE_RUN
        ran = self.request("POST", "/api/exec", body, key=f"k{number}")
        assert ran["status"] == "completed", ran
        self.appended[session].append(number)

    def task_in_session(self):
        number, session = next(self.numbers), random.choice(SESSIONS)
        body = {"session": session, "code": f"await new Promise(done => setTimeout(done, 100)); list.push({number})"}
        self.tasks.append(self.request("POST", "/api/tasks", body, key=f"k{number}")["task_id"])
        self.appended[session].append(number)

    def durable_program(self):
        number = next(self.numbers)
        body = {"code": PROGRAM, "input": {"host": self.host, "name": number}}
        task = self.request("POST", "/api/tasks", body, key=f"k{number}")["task_id"]
        self.programs[number] = task
        # The others wait through the whole upgrade.
        if number % 2:
            self.signal(number)

    def signal(self, number):
        self.request("POST", f"/api/tasks/{self.programs[number]}/signals/go", number, key=f"s{number}")

    def client(self, operation, pause_secs):
        for _ in range(OPERATIONS_PER_CLIENT_MAX):
            if self.stop.wait(pause_secs):
                return
            operation()

    def upgrade_nodes(self):
        def engines_are_stored():
            engines = json.loads(self.admin("-o", "json", "engines"))["engines"]
            return engines and all(engine["kept"] for engine in engines)

        until("the old engine to be stored", engines_are_stored)
        config = self.directory / "eager.toml"
        config.write_text("[history]\npack-after-secs = 1\n")
        for node in self.nodes:
            if node is self.nodes[-1]:
                # An upgraded node must also lead beside an old member.
                self.admin("transfer-leader", self.nodes[0].name)
            time.sleep(LOAD_SECS_PER_PHASE)
            self.admin("drain", node.name)
            assert node.stop() == 0, f"{node.name} did not stop cleanly"
            node.program = self.program
            node.flags += ["--config", config]
            node.start()
            self.admin("undrain", node.name)
            node.wait_ready()
            self.admin("status")
            print(f"upgraded {node.name}")
        time.sleep(LOAD_SECS_PER_PHASE)

    def finished(self, task_id):
        def look():
            task = self.request("GET", f"/api/tasks/{task_id}")
            asks = [signal["name"] for signal in task.get("waiting", {}).get("signals", [])]
            assert "outcome" not in asks, f"a call is in doubt: {task}"
            return task if task.get("finished_at") else None

        return until(f"task {task_id} to finish", look)

    def check(self):
        for number in self.programs:
            if number % 2 == 0:
                self.signal(number)
        tasks = [self.finished(task) for task in self.tasks]
        for task in tasks:
            # Only the restart of a node may cost an attempt.
            assert task["status"] == "succeeded" and task["attempts"] <= 1 + len(self.nodes), task
        for number, task_id in self.programs.items():
            task = self.finished(task_id)
            assert (task["status"], task["report"].get("result")) == ("succeeded", number), task
        posts = collections.Counter(CountingHost.posts)
        expected = collections.Counter(f"/{number}/{step}" for number in self.programs for step in (1, 2))
        assert posts == expected, f"repeated: {posts - expected}, missing: {expected - posts}"
        committed = sum(map(len, self.appended.values()))
        until("the histories to be packed", lambda: sum(map(Node.packed_runs, self.nodes)) >= committed)
        assert any(map(Node.compressed_prefixes, self.nodes)), "the upgraded cluster compressed nothing"
        for session, numbers in self.appended.items():
            # A fork has no warm process, so it is restored from the packs.
            self.request("POST", "/api/sessions", {"name": f"{session}-fork", "from": session})
            restored = self.request("POST", "/api/exec", {"session": f"{session}-fork", "code": "list"})["result"]
            assert sorted(restored) == sorted(numbers), f"a fork of {session}: {restored} instead of {numbers}"
            stored = self.request("POST", "/api/exec", {"session": session, "code": "list"})["result"]
            assert sorted(stored) == sorted(numbers), f"{session}: {stored} instead of {numbers}"
        self.admin("hash")
        runs = sum(map(len, self.appended.values())) - len(tasks)
        print(f"{runs} runs and {len(tasks)} tasks in sessions (at most "
              f"{max(task['attempts'] for task in tasks)} attempts), {len(self.programs)} durable programs, "
              f"{posts.total()} POSTs: nothing lost or repeated")

    def run(self):
        self.start_release()
        clients = [(self.run_in_session, 0.1), (self.task_in_session, 0.2), (self.durable_program, 0.4)]
        with ThreadPoolExecutor(len(clients)) as pool:
            running = [pool.submit(self.client, *client) for client in clients]
            try:
                self.upgrade_nodes()
            finally:
                self.stop.set()
        for client in running:
            client.result()
        self.check()


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    host = http.server.ThreadingHTTPServer(("127.0.0.1", 0), CountingHost)
    threading.Thread(target=host.serve_forever, daemon=True).start()
    with (
        tempfile.TemporaryDirectory() as directory,
        Upgrade(Path(sys.argv[1]).absolute(), Path(directory), f"http://127.0.0.1:{host.server_port}") as upgrade,
    ):
        upgrade.run()


if __name__ == "__main__":
    main()
