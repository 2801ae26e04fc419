"""Keyed runs that each send one POST, their callers, and the service that receives the POSTs."""

import contextlib
import itertools
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random

from ..client import Endpoint
from ..history import History, Json, Operation, observation
from ..network import HUB_ADDRESS
from ..nodes import ONCE_PORT, Node
from ..timing import LivenessError, join, now, spawn
from .checks import STATELESS, is_retryable_refusal
from .cluster import ManagedCluster

# Two of the callers share a session, so that runs also wait in its queue.
CALLER_SESSIONS = ("s1", "s1", "s2", STATELESS)
PAUSE_SECS_MEAN = 1.5
# A file of this size is stored in a blob rather than in the heap.
LARGE_FILE_BYTES = 300_000
IMPORTS = 'import fs from "node:fs"; import { createHash, randomBytes } from "node:crypto";'
RUN = f"""{IMPORTS}
await fetch(`http://{HUB_ADDRESS}:{ONCE_PORT}/${{input.number}}`, {{ method: "POST" }});
await new Promise(resolve => setTimeout(resolve, input.delay_ms));
{{
  const bytes = randomBytes(input.file_bytes);
  fs.writeFileSync(`${{input.number}}.bin`, bytes);
  (globalThis.entries ??= []).push([input.number, createHash("md5").update(bytes).digest("hex")]);
}}
input.number
"""
# Returns the numbers of the session's runs whose files are intact.
READ = f"""{IMPORTS}
(globalThis.entries ?? [])
  .filter(([number, digest]) => createHash("md5").update(fs.readFileSync(`${{number}}.bin`)).digest("hex") == digest)
  .map(([number]) => number)
"""


@dataclass
class Run:
    number: int
    session: str
    repeat: str | None
    delay_ms: int
    file_bytes: int
    posted: threading.Event = field(default_factory=threading.Event)
    # The receiver answers the POST only while this is set.
    released: threading.Event = field(default_factory=threading.Event)

    def body(self) -> Json:
        body = {"code": RUN, "input": {"number": self.number, "delay_ms": self.delay_ms, "file_bytes": self.file_bytes}}
        return body if self.session == STATELESS else {**body, "session": self.session}


class Load:
    def __init__(self, cluster: ManagedCluster, history: History) -> None:
        self.cluster = cluster
        self.options = cluster.options
        self.history = history
        self.runs: dict[int, Run] = {}
        self.numbers = itertools.count(1)
        self.random = Random(f"{self.options.seed}-load")
        self.stopping = threading.Event()
        self.callers: list[threading.Thread] = []

    def start_receiver(self) -> None:
        load = self
        names = {node.address: node.name for node in self.cluster.nodes}

        class Receiver(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                run = load.runs[int(self.path[1:])]
                load.history.append(observation("post", run.session, run.number, node=names[self.client_address[0]]))
                run.posted.set()
                run.released.wait(load.options.timeout_secs)
                with contextlib.suppress(OSError):
                    self.wfile.write(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")

        spawn(ThreadingHTTPServer((HUB_ADDRESS, ONCE_PORT), Receiver).serve_forever)

    def start(self) -> None:
        self.stopping.clear()
        self.callers = [spawn(self.call_repeatedly, session, Random(self.random.random())) for session in CALLER_SESSIONS]

    def stop(self) -> None:
        self.stopping.set()
        join(self.callers)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self.stop()
        yield
        self.start()

    def sessions(self) -> list[str]:
        return sorted({run.session for run in list(self.runs.values())} - {STATELESS})

    def new_run(self, session: str, repeat: str | None = None, delay_ms: int = 0, file_bytes: int = LARGE_FILE_BYTES) -> Run:
        run = Run(next(self.numbers), session, repeat, delay_ms, file_bytes)
        run.released.set()
        self.runs[run.number] = run
        return run

    def call_repeatedly(self, session: str, random: Random) -> None:
        while not self.stopping.wait(random.uniform(0, 2 * PAUSE_SECS_MEAN / self.options.rate_scale)):
            repeat = random.choice([None, None, "deny", "deny", "allow"])
            run = self.new_run(session, repeat, random.choice([0, 200, 800]), LARGE_FILE_BYTES if random.random() < 0.1 else 100)
            first, second = random.sample(self.cluster.nodes, 2)
            request = spawn(self.send, run, first)
            # An impatient caller sends the key again while the run is in progress.
            if random.random() < 0.25:
                run.posted.wait(random.uniform(0, 1))
                self.send(run, second)
            request.join()

    def resend_old_keys(self, count: int) -> None:
        runs = [run for run in list(self.runs.values()) if run.posted.is_set()]
        for run in self.random.sample(runs, min(count, len(runs))):
            self.send(run, self.random.choice(self.cluster.nodes))

    def send(self, run: Run, first: Node, is_direct: bool = False) -> None:
        """Retries on the other nodes until the reply is final. The checks decide which of the attempts were failures.

        A real load balancer chooses the nodes itself, unless `is_direct` is set.
        """
        balancer = None if is_direct else self.cluster.balancer
        nodes = self.cluster.nodes
        deadline = self.cluster.deadline()
        for node in itertools.islice(itertools.cycle(nodes), nodes.index(first), None):
            if balancer or node in self.cluster.backends:
                attempt = self.attempt(run, balancer or node)
                if attempt.outcome != "unknown" and not is_retryable_refusal(attempt):
                    return
            if now() > deadline:
                raise LivenessError(f"no final reply: run {run.number} in {run.session}")
            time.sleep(0.2)

    def attempt(self, run: Run, target: Endpoint) -> Operation:
        name = target.name if isinstance(target, Node) else "the balancer"
        attempt = Operation("run", run.session, run.number, node=name, idempotency_key=f"run-{run.number}", repeat=run.repeat)
        self.history.append(attempt)
        reply = target.request("POST", "/api/exec", run.body(), attempt.idempotency_key, repeat=run.repeat)
        is_completed = reply.json.get("status") == "completed"
        attempt.result = reply.json.get("result") if is_completed else reply.body.decode(errors="replace")
        attempt.outcome = "refused" if reply.outcome == "ok" and not is_completed else reply.outcome
        attempt.code = reply.code
        attempt.replayed = reply.replayed
        attempt.end = now()
        return attempt

    @contextlib.contextmanager
    def in_progress(self, node: Node, runs: list[Run]) -> Iterator[None]:
        """Holds runs on the node in their POSTs during the block. Other nodes then receive their keys, and a later run."""
        for run in runs:
            run.released.clear()
        requests = [spawn(self.send, run, node, is_direct=True) for run in runs]
        self.cluster.wait(f"the POSTs from {node}", lambda: all(run.posted.is_set() for run in runs))
        yield
        later_runs = [self.new_run(run.session) for run in runs if run.session != STATELESS]
        requests += [spawn(self.send, run, self.random.choice(node.others())) for run in runs + later_runs]
        # A correct cluster makes these requests wait, so there is no event to wait for.
        time.sleep(2)
        for run in runs:
            run.released.set()
        join(requests)
