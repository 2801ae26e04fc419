"""Random faults: partitions, slow links, freezes, crashes and membership changes."""

import contextlib
import itertools
import math
import shutil
import time
from collections.abc import Iterator
from random import Random

from . import network, slow_links
from .availability import FaultWindow, recovery_secs
from .history import History
from .nodes import RAFT_PORT, Cluster, Node
from .timing import LivenessError, join, now, poll, sleep_until, spawn
from .workloads.lists import Lists

DROP = "drop"
RESET = "meta l4proto tcp reject with tcp reset"
LOSE = "numgen random mod 100 < 20 drop"
LOSE_HALF = "numgen random mod 100 < 50 drop"
# A link with a wrong MTU passes heartbeats, but few entries.
LOSE_LARGE = "meta length > 1200 drop"
# Without a port, a rule blocks a whole direction and therefore all of TCP. With one, it blocks only the connections that
# were opened in that direction.
PORT = f"tcp dport {RAFT_PORT} "
# New connections are refused while existing ones go silent, so the isolated node is the last to notice.
RESET_NEW = ["tcp flags & (syn | ack) == syn " + RESET, "tcp flags & rst == rst accept", DROP]
# The nftables rules for packets to the victims, and for packets from them.
PARTITIONS: dict[str, tuple[list[str], list[str]]] = {
    "drop": ([DROP], [DROP]),
    "drop-to": ([DROP], []),
    "drop-from": ([], [DROP]),
    "drop-port-to": ([PORT + DROP], []),
    "drop-port-from": ([], [PORT + DROP]),
    "reset": ([PORT + RESET], [PORT + RESET]),
    "reset-to": ([PORT + RESET], []),
    "reset-from": ([], [PORT + RESET]),
    "reset-lie": (RESET_NEW, RESET_NEW),
    "loss": ([LOSE], [LOSE]),
    "loss-half": ([LOSE_HALF], [LOSE_HALF]),
    "loss-large": ([LOSE_LARGE], [LOSE_LARGE]),
}
# Whether the packets to the victims are delayed, and those from them.
SLOW_LINKS = {"slow": (True, True), "slow-to": (True, False), "slow-from": (False, True)}
# With the default timings, these exceed in turn the heartbeat interval, the read lease, the leader's lease, the timeout
# of a connection attempt and that of a probe.
ROUND_TRIPS_MS = (100, 400, 750, 1300, 3000)
# The victims reach only one other node, which reaches all nodes. It is the leader or, with "-far", a follower.
BRIDGES = {"bridge": "drop", "bridge-reset": "reset", "bridge-lie": "reset-lie", "bridge-far": "drop", "bridge-far-reset": "reset"}
FAULTS = [*PARTITIONS, *BRIDGES, *SLOW_LINKS, "flap", "stop", "kill", "drain", "demote", "remove", "replace", "wipe"]
# These faults start only if this much of the run remains.
REMAINING_SECS_MIN = {"remove": 9, "replace": 14, "wipe": 9}
HOLD_SECS_MIN = 1
IDLE_SECS = 2


class Nemesis:
    def __init__(self, cluster: Cluster, history: History) -> None:
        self.cluster = cluster
        self.history = history
        self.windows: list[FaultWindow] = []
        self.table_numbers = itertools.count()

    def run(self, end: float) -> None:
        options = self.cluster.options
        random = Random(f"{options.seed}-faults")
        deck: list[str] = []
        while options.faults and (remaining_secs := end - now()) > 4:
            deck = deck or random.sample(options.faults, len(options.faults))
            kind = deck.pop()
            fault_random = Random(random.random())
            if remaining_secs < max(REMAINING_SECS_MIN.get(part, 0) for part in kind.split("+")):
                time.sleep(0.05)
            else:
                self.run_fault(kind, fault_random, end)

    def run_fault(self, kind: str, random: Random, end: float) -> None:
        """Injects and heals one fault, and lets the cluster recover."""
        options = self.cluster.options
        hold_secs = options.hold or random.uniform(2, 9)
        role = options.victim or random.choice(["leader", "leader", "follower"])
        nodes = self.rank_victims(role, random)
        victims = nodes[: random.randint(1, len(nodes) // 2)]
        before = self.cluster.survey()
        start = now()
        # Moving the leadership can take seconds, and a fault that outlasts the clients would look like a stall.
        available_secs = end - start - 2
        if available_secs < HOLD_SECS_MIN:
            if not self.windows:
                raise LivenessError("the clients finished before the first fault could start")
            return
        hold_secs = min(hold_secs, available_secs)
        parts = enumerate(kind.split("+"))
        join([spawn(self.inject, part, nodes[-1:] if index else victims, hold_secs, Random(random.random())) for index, part in parts])
        healed = now()
        after = self.cluster.survey()
        window = FaultWindow(
            kind=kind,
            role=role,
            victims=[node.name for node in victims],
            majority=[node.name for node in nodes if kind in BRIDGES or node not in victims],
            start=start,
            healed=healed,
            # The nodes with the newest term may miss the second survey.
            elections=max(after.term - before.term, 0),
            session_claims=(after.session_claims_by_pid - before.session_claims_by_pid).total(),
        )
        self.windows.append(window)
        # At a low request rate, waiting for a write of every stream on every node would leave little time for faults.
        poll(lambda: recovery_secs(self.history, window) < math.inf, min(now() + 10 * min(1, options.rate_scale), end))
        sleep_until(min(now() + 1, end))

    def rank_victims(self, role: str, random: Random) -> list[Node]:
        """Returns all nodes. The first one owns a session, and the leadership moves so that it has the given role."""
        nodes = random.sample(self.cluster.nodes, len(self.cluster.nodes))
        owner = nodes[0].request("GET", f"/api/sessions/{Lists.sessions[0]}", timeout_secs=1).json.get("node")
        leader = self.cluster.survey().leader
        nodes.sort(key=lambda node: (node.name != owner, node is leader))
        if (leader is nodes[0]) != (role == "leader"):
            self.cluster.try_admin("transfer-leader", nodes[0 if role == "leader" else -1].name)
            time.sleep(0.3)
        return nodes

    def inject(self, kind: str, victims: list[Node], hold_secs: float, random: Random) -> None:
        """Returns when the fault has been healed."""
        end = now() + hold_secs
        if kind == "flap":
            while now() < end:
                victim = self.cluster.survey().leader or random.choice(self.cluster.nodes)
                self.inject(random.choice([*PARTITIONS, *BRIDGES]), [victim], random.uniform(0.3, 1.2), random)
        elif kind in ("remove", "replace"):
            self.rejoin(kind, victims[0])
        elif kind == "wipe":
            # The cluster must replace the voter without an operator.
            with victims[0].killed():
                shutil.rmtree(victims[0].data)
            self.cluster.wait(f"{victims[0]} to replace itself", victims[0].is_ready)
            self.cluster.admin("members", "wait", victims[0].name, avoid=victims[0])
        elif kind in ("drain", "demote"):
            command, inverse = (["drain"], ["undrain"]) if kind == "drain" else (["members", "demote"], ["members", "promote"])
            try:
                # An abandoned command could take effect after its inverse, so this waits even beyond the fault's end.
                self.cluster.admin(*command, victims[0].name)
                sleep_until(end)
            finally:
                self.cluster.admin(*inverse, victims[0].name)
        elif kind in ("stop", "kill"):
            with contextlib.ExitStack() as faults:
                for node in victims:
                    faults.enter_context(node.frozen() if kind == "stop" else node.killed())
                time.sleep(hold_secs)
        elif kind in SLOW_LINKS:
            with self.slow_down(kind, victims, random):
                # Writes renew the leader's lease too, so only a pause shows whether the heartbeats alone can.
                self.cluster.idle_until = now() + IDLE_SECS
                time.sleep(hold_secs)
        else:
            with self.partition(kind, victims):
                time.sleep(hold_secs)

    def slow_down(self, kind: str, victims: list[Node], random: Random) -> contextlib.AbstractContextManager[None]:
        round_trip_ms = self.cluster.options.round_trip_ms or random.choice(ROUND_TRIPS_MS)
        print(f"{now():5.1f} s {kind}: {round_trip_ms} ms more for a round trip", flush=True)
        others = [node for node in self.cluster.nodes if node not in victims]
        inbound, outbound = SLOW_LINKS[kind]
        links = [*itertools.product(others, victims if inbound else []), *itertools.product(victims if outbound else [], others)]
        return slow_links.delayed(links, round_trip_ms / 1000 / (inbound + outbound))

    @contextlib.contextmanager
    def partition(self, kind: str, victims: list[Node]) -> Iterator[None]:
        others = [node for node in self.cluster.nodes if node not in victims]
        if kind in BRIDGES:
            leader = self.cluster.survey().leader
            others.remove(min(others, key=lambda node: (node is leader) == ("far" in kind)))
        inbound, outbound = PARTITIONS[BRIDGES.get(kind, kind)]
        table = f"inet cut{next(self.table_numbers)}"
        scripts = {}
        for receivers, senders, rules in (victims, others, inbound), (others, victims, outbound):
            addresses = ", ".join(node.address for node in senders)
            lines = "".join(f"ip saddr {{ {addresses} }} {rule}\n" for rule in rules)
            for node in receivers if rules else []:
                scripts[node.name] = f"table {table} {{\nchain in {{\ntype filter hook input priority 0\n{lines}}}\n}}"
        join([spawn(network.nft, host, script) for host, script in scripts.items()])
        try:
            yield
        finally:
            join([spawn(network.nft, host, f"delete table {table}") for host in scripts])

    def try_removal(self, kind: str, victim: Node) -> bool:
        """Once the victim has lost its vote, the leader may remove it before the command does."""
        return self.cluster.try_admin("members", kind, victim.name, avoid=victim).returncode == 0 or self.cluster.has_removed(victim)

    def rejoin(self, kind: str, victim: Node) -> None:
        """Removes a running node or replaces a dead one. It then joins again with an empty disk."""
        victim.may_exit = True
        if kind == "replace":
            victim.kill()
        try:
            self.cluster.wait(f"members {kind} {victim}", lambda: self.try_removal(kind, victim))
            victim.kill()
            shutil.rmtree(victim.data)
            victim.joins = True
        finally:
            victim.kill()
            victim.start()
        self.cluster.admin("members", "wait", victim.name, avoid=victim)
