"""Random programs give equal replies in an undisturbed session, and in one that is moved, forked, reset, killed and exported."""

import http.client
import os
import random
from collections import Counter
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait

from tests.harness.testbed import wait_until

from .fixtures import IS_SOAK, SEED, PythonNode, PythonTest, shared_cluster, unique
from .random_programs import SETUP, SUMMARY, random_run

PROGRAMS = int(os.environ.get("PYTHON_TWINS", 200 if IS_SOAK else 2))
# The programs of a batch advance together, so that they share each drain and kill.
BATCH_SIZE = 20


def comparable(reply):
    return {field: reply.get(field) for field in ("status", "result", "result_text", "output", "error")}


class Twins:
    def __init__(self, seed, home, clients):
        self.seed = seed
        self.rng = random.Random(seed)
        self.home = home
        self.clients = clients
        self.undisturbed = unique("undisturbed")
        self.disturbed = unique("disturbed")
        self.runs = 0

    def call(self, path, body=None):
        """Sends a request that is safe to repeat, until one of the nodes can serve it."""

        def attempt():
            try:
                status, reply = random.choice(self.clients).send(path, body)
            except (ConnectionError, http.client.HTTPException):
                return None
            assert status < 300 or status in (503, 504), (self.seed, path, status, reply)
            return reply if status < 300 else None

        return wait_until(f"{path} of the program {self.seed}", attempt, interval_secs=0.2)

    def run_disturbed(self, code):
        request = {"language": "python", "code": code, "input": self.seed, "session": self.disturbed, "idempotency_key": unique()}
        return self.call("/api/exec", request)

    def run(self, code, failure=None):
        self.runs += 1
        actual = comparable(self.run_disturbed(code))
        expected = comparable(self.home.run(code, session=self.undisturbed, input=self.seed))
        context = f"seed {self.seed}, run {self.runs}:\n{code}\nundisturbed: {expected}\ndisturbed:   {actual}"
        assert (expected["error"] or {}).get("name") == failure, context
        assert actual == expected, context

    def step(self):
        self.run(*random_run(self.rng))

    def owner(self):
        return self.call(f"/api/sessions/{self.disturbed}")["node"]

    def fork(self):
        name = unique("fork")
        self.call("/api/sessions", {"name": name, "from": self.disturbed, "idempotency_key": name})
        self.diverge()
        self.disturbed = name

    def reset(self):
        self.call(f"/api/sessions/{self.disturbed}/reset", {"heap": self.diverge()})

    def diverge(self):
        """Makes changes that later runs must not see, and returns the previous heap."""
        reply = self.run_disturbed("numbers.clear(); rng.random(); totals.close(); journal.write('discarded'); journal.close()")
        assert reply["status"] == "completed", reply
        return reply["parent"]

    def export(self):
        """Continues outside the cluster, on a node that has never seen the session's heaps."""
        self.home.call(f"/api/sessions/{self.disturbed}/import", self.call(f"/api/sessions/{self.disturbed}/export"))
        self.clients = [self.home]

    def finish(self):
        self.run(SUMMARY)
        for session in self.undisturbed, self.disturbed:
            self.home.call(f"/api/sessions/{session}", method="DELETE")


class TwinTests(PythonTest):
    def each(self, action):
        return list(self.pool.map(action, self.batch))

    def move(self):
        """Drains each node in turn, and runs the programs that it owned at the start."""
        owners = self.each(Twins.owner)
        for name in sorted(set(owners)):
            node = self.cluster.node(name)
            node.cli("admin", "drain", name, "--endpoints", self.cluster.endpoints)
            try:
                for twins, owner in zip(self.batch, owners, strict=True):
                    if owner == name:
                        twins.step()
                        self.assertNotEqual(twins.owner(), name)
            finally:
                node.cli("admin", "undrain", name, "--endpoints", self.cluster.endpoints)
            node.wait_ready()

    def kill(self):
        """Kills all nodes while runs are in progress."""
        steps = [self.pool.submit(twins.step) for twins in self.batch]
        wait(steps, return_when=FIRST_COMPLETED)
        self.cluster.kill()
        self.cluster.start()
        for step in steps:
            step.result()

    def fork(self):
        self.each(Twins.fork)

    def reset(self):
        self.each(Twins.reset)

    def export(self):
        self.each(Twins.export)

    def test_replies_are_equal(self):
        self.cluster = shared_cluster()
        home = self.enterContext(PythonNode()).client
        self.pool = self.enterContext(ThreadPoolExecutor(3))
        seeds = range(SEED, SEED + PROGRAMS)
        counts = Counter()
        for start in range(0, PROGRAMS, BATCH_SIZE):
            self.batch = [Twins(seed, home, self.cluster.clients) for seed in seeds[start : start + BATCH_SIZE]]
            self.each(lambda twins: twins.run(SETUP))
            self.each(Twins.step)
            for disturb in *random.Random(seeds[start]).sample([self.move, self.kill, self.fork, self.reset], 4), self.export:
                disturb()
                counts[disturb.__name__] += len(self.batch)
                self.each(Twins.step)
            self.each(Twins.finish)
            counts["equal replies"] += sum(twins.runs for twins in self.batch)
            print(f"seeds {SEED} to {self.batch[-1].seed}: {dict(counts)}", flush=True)
