"""The operations of a run with --production."""

import functools
import itertools
import json
import shutil
import signal
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from random import Random
from typing import TypeVar

from ..history import History
from ..maintenance.load import LARGE_FILE_BYTES
from ..maintenance.operations import Operator, announce
from ..nodes import Node
from ..report import Report
from ..timing import join, now, poll, spawn
from .bucket import DAMAGES
from .certificates import DEFECTS
from .cluster import ProductionCluster
from .relay import CUTS
from .responses import LOSSES, RULES, LossyService, Payment
from .throttle import Throttle

Variant = TypeVar("Variant")
ARCHIVE_FAULTS = list(itertools.product(DAMAGES, ("log", "snapshot")))
HANDOVER_SECS = 15
PAYMENTS_AT_ONCE = 4
THROTTLED_RUNS_PER_NODE = 3


class ProductionOperator(Operator):
    cluster: ProductionCluster

    def __init__(self, cluster: ProductionCluster, history: History, report: Report) -> None:
        super().__init__(cluster, history, report)
        self.rounds: Counter[str] = Counter()
        self.recoveries = itertools.count(1)

    def perform(self, name: str, node: Node) -> None:
        PRODUCTION_OPERATIONS[name](self, node)

    def next_variant(self, subject: str, variants: Sequence[Variant]) -> Variant:
        """Consecutive seeds and rounds take consecutive variants, so that a few runs cover all."""
        self.rounds[subject] += 1
        return variants[(self.options.seed + self.rounds[subject] - 2) % len(variants)]

    def final_audit(self) -> None:
        """A voter's blobs are only a cache, so the bucket replaces the voters as a source."""
        announce("recovery from the bucket and from the newest backup")
        self.recover_from_bucket("the bucket")
        self.auditor.audit([], with_backup=True)

    def recover_from_bucket(self, source: str) -> None:
        """Recovers from a copy, because the cluster still holds the claim on its own prefix."""
        cluster, node = self.cluster, self.cluster.recovery_node
        cutoff = now()
        prefix = f"recovery-{next(self.recoveries)}/"
        cluster.wait("a copy of the bucket", lambda: cluster.bucket.copy_to(prefix))
        shutil.rmtree(node.data, ignore_errors=True)
        node.environment = cluster.bucket_environment(node, prefix)
        node.start()
        try:
            cluster.wait(f"a recovery from {source}", lambda: node.process.poll() is not None or is_ready(node))
            exit_code = node.process.poll()
            self.expect("failed recovery", exit_code is None, f"{source}: exit code {exit_code}: {node.log_lines()[-1:]}")
            if exit_code is None:
                self.auditor.read_sessions(node, source, cutoff)
        finally:
            node.kill()
            node.environment = {}

    def damage_bucket(self, _node: Node) -> None:
        cluster, bucket = self.cluster, self.cluster.bucket
        random = Random(self.random.random())
        # A check covers only recorded blobs, so no run may be between its upload and its commit.
        with self.load.paused():
            blobs = bucket.blobs()
        for key in random.sample(blobs, (len(blobs) + 1) // 2):
            bucket.damage(key, random.choice(DAMAGES), random)
        cluster.query("blobs", "check")

        # One snapshot repairs the whole archive, so a second fault could hide an undetected one.
        damage, kind = self.next_variant("archive", ARCHIVE_FAULTS)
        cluster.wait("a log after the snapshot", lambda: len(bucket.archive()["log"]) >= 3)

        def damage_one() -> str | None:
            keys = bucket.archive()[kind]
            return key if keys and bucket.damage(key := random.choice(keys), damage, random) else None

        snapshot = bucket.archive()["snapshot"]
        fault = f"{damage} {cluster.wait('an object of the archive', damage_one).rpartition('/')[2]}"
        announce(f"  half of {len(blobs)} blobs, then {fault}")
        if damage == "delete":
            is_repaired = poll(lambda: bucket.archive()["snapshot"] > snapshot, cluster.deadline(), 0.5)
            self.expect("unrepaired archive", bool(is_repaired), f"no new snapshot after {fault}")
        else:
            cluster.query("blobs", "check")
        self.recover_from_bucket(f"the bucket after {fault}")

    def cut_bucket(self, node: Node) -> None:
        cluster, load = self.cluster, self.load
        fault = self.next_variant("cut", CUTS)
        # The node owns both sessions. One is idle at the cut, and the other has a run in progress.
        idle, busy = (f"{name}-{self.report.faults}" for name in ("idle", "busy"))
        for session in idle, busy:
            load.send(load.new_run(session), node, is_direct=True)
        held = load.new_run(busy)
        held.released.clear()
        requests = [spawn(load.send, held, node, is_direct=True)]
        cluster.wait(f"the POST from {node}", held.posted.is_set)

        def has_handed_over() -> bool:
            return not node.is_ready() and cluster.survey().leader in node.others()

        with self.window("bucket cut", node) as window, cluster.relays[node].cut(fault):
            held.released.set()
            is_done = poll(has_handed_over, now() + HANDOVER_SECS * self.options.time_scale, 0.5)
            detail = f"{fault}: after {now() - window.start:.1f} s, {node} has ready={node.is_ready()}, and {cluster.survey().leader} leads"
            announce(f"  {detail}")
            self.expect("no handover", bool(is_done), detail)
            # Round robin offers at least one of these runs to the node itself.
            runs = [load.new_run(session) for session in (idle, busy, "s1", "s2", f"new-{self.report.faults}")]
            requests += [spawn(load.send, run, node) for run in runs]

            def stalled_sessions() -> list[str]:
                acknowledged = {attempt.value for attempt in self.history if attempt.kind == "run" and attempt.outcome == "ok"}
                return [run.session for run in runs if run.number not in acknowledged]

            poll(lambda: not stalled_sessions(), now() + self.options.gap_max * self.options.time_scale)
            stalled = stalled_sessions()
            detail = f"{fault}: after {now() - window.start:.1f} s, the sessions without a new write are {stalled}"
            announce(f"  {detail}")
            self.expect("writes did not resume", not stalled, detail)
        cluster.wait_in_service(node)
        join(requests)

    def throttle_bucket(self, _node: Node) -> None:
        """The nodes must hide the refusals, so each run gets only one attempt."""
        cluster = self.cluster
        throttle = Throttle()

        def run_once(node: Node) -> None:
            for _ in range(THROTTLED_RUNS_PER_NODE):
                attempt = self.load.attempt(self.load.new_run(f"throttled-{node}"), node)
                self.expect("throttling failed a run", attempt.outcome == "ok", f"{attempt} {attempt.result}")

        def upload(node: Node, contents: bytes) -> None:
            reply = node.request("PUT", f"/api/sessions/throttled-{node}/files/same.bin", contents)
            self.expect("throttling failed an upload", reply.outcome == "ok", f"{node}: {reply.status} {reply.body!r}")

        for relay in cluster.relays.values():
            relay.throttle = throttle
        try:
            join([spawn(run_once, node) for node in cluster.nodes])
            # Blobs are named by their content, so these uploads write one key at the same time.
            contents = self.random.randbytes(LARGE_FILE_BYTES)
            join([spawn(upload, node, contents) for node in cluster.nodes])
        finally:
            for relay in cluster.relays.values():
                relay.throttle = None
        announce(f"  refused with 429: {dict(throttle.refusals)}")
        self.expect("nothing was throttled", throttle.refusals["PUT"] > 0, throttle.refusals)

    def renew(self, defect: str | None = None) -> dict[Node, bytes]:
        certificates = {node: self.cluster.authority.issue(node, defect) for node in self.cluster.nodes}
        for node in certificates:
            node.process.send_signal(signal.SIGHUP)
        return certificates

    def nodes_presenting(self, certificates: dict[Node, bytes]) -> list[Node]:
        return [node for node, certificate in certificates.items() if self.cluster.authority.presented_by(node) == certificate]

    def unusable_certificates(self) -> int:
        """Zero if status fails, as it does once the nodes have loaded certificates that the operator rejects."""
        status = json.loads(self.cluster.try_admin("status", "--json").stdout or "{}")
        return sum(problem["code"] == "certificate_unusable" for problem in status.get("problem_details", []))

    def renew_wrongly(self, node: Node) -> None:
        with_restart = self.next_variant("certificate", DEFECTS)
        for defect in DEFECTS:
            self.try_certificates(defect, node if defect == with_restart else None)

    def try_certificates(self, defect: str, restarted: Node | None) -> None:
        cluster = self.cluster
        announce(f"  {defect}" + (f", and a restart of {restarted}" if restarted else ""))
        wrong = self.renew(defect)
        is_decided = poll(lambda: self.nodes_presenting(wrong) or self.unusable_certificates() == len(wrong), cluster.deadline())
        loaded = self.nodes_presenting(wrong)
        self.expect("unusable certificate loaded", not loaded, f"{defect}: {loaded}")
        self.expect("unreported certificate", bool(is_decided), f"{defect}: admin status must report certificate_unusable for each node")
        if restarted and not loaded:
            # Only new connections use certificates. A restart reads the files, so that node gets correct ones first.
            cluster.authority.issue(restarted)
            self.stop(restarted)
        correct = self.renew()
        cluster.wait("the corrected certificates to be loaded", lambda: self.nodes_presenting(correct) == cluster.nodes)
        cluster.wait_healthy()

    @functools.cached_property
    def lossy_service(self) -> LossyService:
        """Starts on first use, when this thread is in the hub's namespace."""
        return LossyService(self.cluster)

    def drop_responses(self, _node: Node) -> None:
        payments = [Payment(rule, loss, is_task=True) for rule in RULES for loss in LOSSES]
        payments += [Payment(self.random.choice(list(RULES)), loss, is_task=False) for loss in LOSSES]
        self.random.shuffle(payments)
        with ThreadPoolExecutor(PAYMENTS_AT_ONCE) as pool:
            list(pool.map(self.lossy_service.pay, payments))
        for payment in payments:
            for category, is_met in payment.expectations().items():
                self.expect(category, is_met, payment)


PRODUCTION_OPERATIONS: dict[str, Callable[[ProductionOperator, Node], None]] = {
    "bucket-damage": ProductionOperator.damage_bucket,
    "bucket-cut": ProductionOperator.cut_bucket,
    "bucket-throttle": ProductionOperator.throttle_bucket,
    "bad-renewal": ProductionOperator.renew_wrongly,
    "lost-response": ProductionOperator.drop_responses,
    "drain": Operator.drain,
    "stop": Operator.stop,
    "crash": Operator.crash,
}


def is_ready(node: Node) -> bool:
    """Unlike `Node.is_ready`, this tolerates an exit."""
    return node.request("GET", "/readyz").status == 200
