"""The operations, and the phases of a run with --operator."""

import contextlib
import copy
import math
import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random

from ..history import History, Operation, observation
from ..nodes import Node
from ..report import Report, find_anomalies, save_history
from ..timing import now, poll
from . import checks
from .checks import STATELESS
from .clocks import ClockProbe
from .cluster import ManagedCluster, blob_files
from .load import LARGE_FILE_BYTES, Load, Run
from .recovery import Auditor

SECRET = "MCP_V8_CLUSTER_SECRET"
SECONDARY_SECRET = "MCP_V8_CLUSTER_SECONDARY_SECRET"
# Eight days exceed the lifetimes of idempotency keys and of unreferenced heaps.
CLOCK_OFFSETS_SECS = (120, 8 * 86400)
# More log entries than a restored cluster writes while its members join.
ROLLED_BACK_WRITES = 100
LOAD_SECS_BETWEEN_STEPS = 2


class Operator:
    def __init__(self, cluster: ManagedCluster, history: History, report: Report) -> None:
        self.cluster = cluster
        self.options = cluster.options
        self.history = history
        self.report = report
        self.random = Random(f"{self.options.seed}-operator")
        self.load = Load(cluster, history)
        self.auditor = Auditor(cluster, history, self.load)

    def run(self) -> None:
        self.cluster.start()
        try:
            self.load.start_receiver()
            for node in self.cluster.nodes:
                self.load.send(self.load.new_run(f"cold-{node}"), node, is_direct=True)
            self.cluster.wait_engines_stored()
            self.load.start()
            if self.options.upgrade_from:
                self.upgrade()
            self.perform_operations()
            self.load.stop()
            self.final_audit()
            self.auditor.read_sessions(self.cluster.nodes[0], "the cluster", now())
            hashes = self.cluster.query("hash")
            self.expect("replicas differ", hashes["equal"], hashes)
        finally:
            self.check()

    def final_audit(self) -> None:
        announce("recovery from each voter and from the newest backup")
        self.auditor.audit(self.cluster.nodes, with_backup=True)

    def perform(self, name: str, node: Node) -> None:
        OPERATIONS[name](self, node)

    def plan(self) -> Iterator[str]:
        """Each round has every operation once. Consecutive seeds start with different ones, so that short runs cover all."""
        names = self.options.operations
        if self.options.once or not names:
            yield from names
            return
        first = names[self.options.seed % len(names)]
        while True:
            yield from sorted(self.random.sample(names, len(names)), key=lambda name: name != first)

    def perform_operations(self) -> None:
        remaining_secs = math.inf if self.options.once else self.options.seconds
        for name in self.plan():
            start = now()
            time.sleep(LOAD_SECS_BETWEEN_STEPS)
            leader = self.cluster.node(self.cluster.wait_healthy()["leader"]["name"])
            role = self.options.victim or self.random.choice(["leader", "follower"])
            follower = self.random.choice(leader.others())
            node = leader if role == "leader" else follower
            announce(f"{name} {node} ({role})")
            self.perform(name, node)
            self.report.faults += 1
            self.load.resend_old_keys(4)
            remaining_secs -= now() - start
            if remaining_secs <= 0:
                return
            if name in AUDITED_OPERATIONS:
                announce(f"recovery from {node}")
                with self.load.paused():
                    self.auditor.audit([node], with_backup=False)

    def check(self) -> None:
        self.load.stopping.set()
        # After an interruption, callers may still be changing their operations.
        history = [copy.copy(operation) for operation in self.history]
        if self.options.keep:
            save_history(self.options.keep, history, [])
        self.report.anomalies += [*find_anomalies(history), *self.cluster.crashes()]
        refusal_secs = checks.longest_refusal_secs(history)
        if refusal_secs > self.options.gap_max * self.options.time_scale:
            self.report.timeouts.append(f"stall: a request was refused for {refusal_secs:.1f} s")
        print(f"longest refusal: {refusal_secs:.1f} s; permitted repeats: {checks.permitted_repeats(history)}")

    def expect(self, category: str, is_met: bool, detail: object) -> None:
        self.history.append(observation("expectation", category, is_met, str(detail)))

    def expect_problem(self, category: str, code: str) -> None:
        def is_reported() -> bool:
            return any(problem["code"] == code for problem in self.cluster.query("status").get("problem_details", []))

        self.expect(category, bool(poll(is_reported, self.cluster.deadline(), 1)), f"admin status must report {code}")

    @contextlib.contextmanager
    def window(self, name: str, node: Node | None = None) -> Iterator[Operation]:
        window = Operation("window", name, node=node.name if node else "", outcome="ok", code="observed")
        self.history.append(window)
        yield window
        window.end = now()

    def new_runs(self, repeat: str | None = None) -> list[Run]:
        """A stateless run, and one in a new session, which the node that receives it will own."""
        return [self.load.new_run(session, repeat) for session in (f"held-{len(self.load.runs)}", STATELESS)]

    def upgrade(self) -> None:
        for node in self.random.sample(self.cluster.nodes, len(self.cluster.nodes)):
            time.sleep(2 * LOAD_SECS_BETWEEN_STEPS)
            announce(f"upgrade {node}")
            with self.cluster.maintenance(node):
                node.program = self.options.program
            self.load.resend_old_keys(4)
        self.cluster.wait_engines_stored()

    def drain(self, node: Node) -> None:
        with self.load.in_progress(node, self.new_runs()):
            self.cluster.admin("drain", "--no-wait", node.name)
        with self.cluster.maintenance(node):
            pass

    def stop(self, node: Node) -> None:
        with self.load.in_progress(node, self.new_runs()):
            self.cluster.signal_stop(node)
        self.cluster.wait_stopped(node)
        node.start()
        self.cluster.wait_in_service(node)

    def crash(self, node: Node) -> None:
        with self.window("crash", node) as window:
            with self.load.in_progress(node, self.new_runs() + self.new_runs("allow")):
                window.start = now()
                node.kill()
            node.start()
            self.cluster.wait_in_service(node)

    def replace(self, node: Node) -> None:
        def is_removed() -> bool:
            return self.cluster.try_admin("members", "replace", node.name, avoid=node).returncode == 0 or self.cluster.has_removed(node)

        self.cluster.admin("drain", node.name)
        self.cluster.stop(node)
        self.cluster.wait(f"members replace {node}", is_removed, 1)
        self.cluster.start_empty(node)

    def empty(self, node: Node) -> None:
        self.cluster.stop(node)
        self.cluster.start_empty(node)

    def restore(self, node: Node) -> None:
        cluster = self.cluster
        first = cluster.nodes[0]
        backup = cluster.directory / f"saved-{self.report.faults}.backup"
        with self.window("rollback") as window:
            cluster.admin("backup", "save", str(backup))
            # The old cluster leaves a scheduled backup with a higher log index than the new cluster's.
            for number in range(ROLLED_BACK_WRITES):
                if (reply := node.request("PUT", "/api/tags/filler", {"value": number})).is_final and reply.outcome != "ok":
                    raise RuntimeError(f"cannot write a tag: {reply}")
            self.auditor.wait_for_backup(cluster.wait_healthy())
            self.load.stop()
            for member in cluster.nodes:
                member.kill()
        shutil.rmtree(first.data)
        restored = cluster.offline_admin("backup", "restore", backup, first.data, "--node-id", first.name)
        if restored.returncode:
            raise RuntimeError(f"cannot restore the backup: {restored.stderr}")
        backup.unlink()
        first.start()
        cluster.wait_in_service(first)
        for member in first.others():
            cluster.start_empty(member)
        self.auditor.wait_for_backup(cluster.wait_healthy())
        self.auditor.read_sessions(node, "the restored cluster", window.start)
        self.load.resend_old_keys(8)
        self.load.start()

    def rotate(self, first: Node) -> None:
        old = self.cluster.environment[SECRET]
        new = self.random.randbytes(16).hex()
        for secrets in {SECRET: old, SECONDARY_SECRET: new}, {SECRET: new, SECONDARY_SECRET: old}, {SECRET: new}:
            for node in first, *first.others():
                with self.cluster.maintenance(node):
                    node.environment.pop(SECONDARY_SECRET, None)
                    node.environment.update(secrets)
            self.cluster.environment[SECRET] = secrets[SECRET]
        members = self.cluster.try_admin("members", "--cluster-secret", old)
        self.expect("old secret accepted", members.returncode != 0, members.stdout)

    def skew(self, node: Node, sign: int) -> None:
        with contextlib.closing(ClockProbe(self.cluster, self.history, node, f"idle-{self.report.faults}")) as probe:
            offset_secs = sign * self.random.choice(CLOCK_OFFSETS_SECS)
            announce(f"  offset {offset_secs} s")
            self.cluster.set_clock(node, offset_secs)
            if self.random.random() < 0.3:
                announce("  restart with the wrong clock")
                self.stop(node)
            probe.use_session()
            probe.expect_schedule_to_fire()
            self.expect_problem("unreported clock", "clock_offset")
            self.cluster.set_clock(node, 0)
            probe.expect_schedule_to_fire()

    def damage(self, node: Node) -> None:
        random = Random(self.random.random())
        files = blob_files(node)
        for path in random.sample(files, (len(files) + 1) // 2):
            # The node may have collected the blob since it was listed.
            with contextlib.suppress(FileNotFoundError):
                random.choice([flip_bit, truncate, delete])(path)
        # Status cannot know of the damage until a node has read the files.
        self.cluster.query("blobs", "check")

    def lose(self, node: Node) -> None:
        cluster = self.cluster
        session = f"/api/sessions/doomed-{self.report.faults}"
        contents = self.random.randbytes(LARGE_FILE_BYTES)
        cluster.wait("an upload", lambda: node.request("PUT", f"{session}/files/data", contents).outcome == "ok")
        cluster.wait_healthy()
        copies = [path for voter in cluster.nodes for path in blob_files(voter) if contains(path, contents[1000:1064])]
        if not copies:
            raise RuntimeError("no blob contains the uploaded file")
        for path in copies:
            flip_bit(path)
        cluster.query("blobs", "check")
        self.expect_problem("unreported loss", "blobs_lost")
        cutoff = now()
        backup = cluster.directory / f"partial-{self.report.faults}.backup"
        saved = cluster.try_admin("backup", "save", str(backup))
        self.expect("wrong partial backup", saved.returncode != 0 and backup.exists(), saved)
        if backup.exists():
            self.auditor.recover("a partial backup", cutoff, "backup", "restore", "--allow-partial", backup)
            backup.unlink()
        self.empty(node)
        cluster.wait("the session's deletion", lambda: node.request("DELETE", session).is_final)
        cluster.admin("reclaim")


OPERATIONS: dict[str, Callable[[Operator, Node], None]] = {
    "drain": Operator.drain,
    "stop": Operator.stop,
    "crash": Operator.crash,
    "replace": Operator.replace,
    "empty": Operator.empty,
    "restore": Operator.restore,
    "rotate": Operator.rotate,
    "clock-ahead": lambda operator, node: operator.skew(node, 1),
    "clock-behind": lambda operator, node: operator.skew(node, -1),
    "damage": Operator.damage,
    "lose": Operator.lose,
}
# These remove a voter's blobs, so a recovery from that voter follows before a later operation can repair it.
AUDITED_OPERATIONS = ("replace", "empty", "restore", "damage", "lose")


def announce(step: str) -> None:
    print(f"{now():5.1f} s {step}", flush=True)


def contains(path: Path, sample: bytes) -> bool:
    with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
        return sample in file.read(LARGE_FILE_BYTES)
    return False


def flip_bit(path: Path) -> None:
    with path.open("r+b") as file:
        middle = file.seek(path.stat().st_size // 2)
        byte = file.read(1)[0]
        file.seek(middle)
        file.write(bytes([byte ^ 1]))


def truncate(path: Path) -> None:
    with path.open("r+b") as file:
        file.truncate(path.stat().st_size // 2)


def delete(path: Path) -> None:
    path.unlink()
