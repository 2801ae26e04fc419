"""Compute nodes that join, leave and fail while the voters suffer the random faults."""

import itertools
import shutil
from random import Random

from .faults import Nemesis
from .nodes import ComputeNode
from .timing import now, sleep_until

EVENTS = ("leave", "partition", "wipe", "freeze", "crash")


class Scaler:
    """Acts as the container runtime of one compute node. It runs no admin command that changes the cluster."""

    def __init__(self, nemesis: Nemesis, node: ComputeNode) -> None:
        self.nemesis = nemesis
        self.cluster = nemesis.cluster
        self.node = node

    def run(self, end: float) -> None:
        """Consecutive seeds and nodes start at consecutive events. Returns once the node is no longer a member."""
        options = self.cluster.options
        random = Random(f"{options.seed}-{self.node}")
        first = (options.seed * options.compute + self.cluster.compute_nodes.index(self.node)) % len(EVENTS)
        for event in itertools.islice(itertools.cycle(EVENTS), first, None):
            sleep_until(min(now() + random.uniform(2, 6), end))
            if now() >= end:
                break
            print(f"{now():5.1f} s compute {event:8} {self.node}", flush=True)
            self.inject(event, random)
            self.cluster.wait(f"{self.node} to return after {event}", self.node.is_ready)
        self.leave()

    def inject(self, event: str, random: Random) -> None:
        node = self.node
        if event in ("partition", "freeze"):
            kind = random.choice(["drop", "reset", "reset-lie"])
            with node.frozen() if event == "freeze" else self.nemesis.partition(kind, [node]):
                self.wait_for_removal()
            # The node is still serving clients, and has to find out by itself.
            self.wait_for_exit()
        elif event == "leave":
            self.leave()
        else:
            node.restart_if_removed()
            node.kill()
            if event == "wipe":
                shutil.rmtree(node.data)
        node.start()

    def leave(self) -> None:
        self.cluster.wait(f"{self.node} to be ready", self.node.is_ready)
        self.node.process.terminate()
        self.wait_for_exit()
        self.wait_for_removal()

    def wait_for_exit(self) -> None:
        node = self.node
        self.cluster.wait(f"{node} to exit", lambda: node.process.poll() is not None)
        if node.process.returncode and not node.was_removed():
            raise RuntimeError(f"{node} has failed: {node.log_lines()[-3:]}")
        node.may_exit = True

    def wait_for_removal(self) -> None:
        self.cluster.wait(f"{self.node} to be removed", lambda: self.cluster.has_removed(self.node), 1)
