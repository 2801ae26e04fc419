"""Two agents and a person change one project. An acknowledged change stays, and an apply changes all files or none.

Every file has the same slots, which are lines that are far enough apart to merge. An author writes their name into one slot:
an agent in every file, and the person in one file. The agents conflict if they use the same slot.

* `apply` and `undo`: the value is the author.
* `save`: the value is the path that the person edited.
* `interrupted-project` and `final-project`: the result is a `Snapshot`.
"""

import contextlib
import fcntl
import os
import signal
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from ..history import History, Operation, by_name, combined_outcome, observation, of_kind
from ..nodes import Cluster, Node
from ..timing import join, now, poll, spawn
from .agents import AgentWorkload, step
from .base import InconclusiveError

AGENTS = ("first", "second")
PERSON = "person"
PERSON_SLOT = 2
DIRECTORIES = ("a", "b", "c", "d")
# An apply must take long enough for a signal to stop it halfway.
SCENARIO_FILES = 120
# Longer than a lease, so that another node can take over a frozen node's project.
TAKEOVER_SECS = 10


def original_text(path: str) -> str:
    return "".join(f"slot {slot}: free\n" + "".join(f"{path} {slot}.{line}\n" for line in range(7)) for slot in range(PERSON_SLOT + 1))


@dataclass
class Snapshot:
    # The text of each of the project's files, or `None` if it is missing.
    files: dict[str, str | None]
    leftovers: list[str]


@dataclass
class Project:
    root: Path
    paths: list[str]
    agent_ids: dict[str, str] = field(default_factory=dict)

    def read(self, path: str) -> str | None:
        try:
            return (self.root / path).read_text()
        except FileNotFoundError:
            return None

    def leftovers(self) -> list[str]:
        return sorted(set(os.listdir(self.root)) - set(DIRECTORIES))

    def snapshot(self) -> Snapshot:
        return Snapshot({path: self.read(path) for path in self.paths}, self.leftovers())


@contextlib.contextmanager
def signal_on_change(directory: Path, node: Node, number: signal.Signals) -> Iterator[None]:
    """Makes the kernel signal the node when an entry of the directory first changes. Polling would miss that moment."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        fcntl.fcntl(descriptor, fcntl.F_SETOWN, node.process.pid)
        fcntl.fcntl(descriptor, fcntl.F_SETSIG, number)
        fcntl.fcntl(descriptor, fcntl.F_NOTIFY, fcntl.DN_CREATE | fcntl.DN_DELETE)
        yield
    finally:
        os.close(descriptor)


def has_stopped(node: Node) -> bool:
    """Whether all of the node's threads have stopped or exited."""
    return os.waitid(os.P_PID, node.process.pid, os.WSTOPPED | os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None


class Projects(AgentWorkload):
    clients_per_sec = 0.15

    def __init__(self, cluster: Cluster, history: History) -> None:
        super().__init__(cluster, history)
        self.projects: list[Project] = []

    def create(self, name: str, node: Node, file_count: int, *, conflicts: bool) -> Project:
        """Creates a project, and lets both agents edit their copies."""
        paths = sorted(f"{DIRECTORIES[number % len(DIRECTORIES)]}/{number}.txt" for number in range(file_count))
        project = Project(self.cluster.projects / name, paths)
        for path in paths:
            (project.root / path).parent.mkdir(parents=True, exist_ok=True)
            (project.root / path).write_text(original_text(path))
        for author, slot in zip(AGENTS, (0, 0 if conflicts else 1), strict=True):
            edited = f'fs.readFileSync(path, "utf8").replace("slot {slot}: free", "slot {slot}: {author}")'
            code = f'import fs from "node:fs"; for (const path of {paths}) fs.writeFileSync(path, {edited})'
            request = self.script(f"{name}-{author}", [step("run_js", code=code)])
            project.agent_ids[author] = self.start_agent(f"{name}-{author}", node, {**request, "project": name})
        for agent_id in project.agent_ids.values():
            agent = self.wait_for_agent(node, agent_id)
            if (errors := self.tool_errors(node, agent_id)) != [None]:
                raise RuntimeError(f"an agent did not edit the project {name}: {errors}, {agent}")
        self.projects.append(project)
        return project

    def attempt(self, action: str, project: Project, author: str, node: Node) -> bool:
        """Sends `apply` or `undo` once, and returns whether the reply is final."""
        path = f"/api/agents/{project.agent_ids[author]}/{action}"
        return self.send(Operation(action, project.root.name, author), node, "POST", path).is_final

    def apply(self, project: Project, author: str, node: Node) -> None:
        self.send_until_final(Operation("apply", project.root.name, author), node, "POST", f"/api/agents/{project.agent_ids[author]}/apply")

    def save(self, project: Project, random: Random) -> None:
        """Edits the last unchanged file, in place or by renaming. No apply may be running, or this could overwrite its work."""
        path = next((path for path in reversed(project.paths) if project.read(path) == original_text(path)), None)
        if path is None:
            return
        target = project.root / path
        written = random.choice([target, target.with_suffix(".new")])
        written.write_text(original_text(path).replace(f"slot {PERSON_SLOT}: free", f"slot {PERSON_SLOT}: {PERSON}"))
        written.rename(target)
        self.history.append(observation("save", project.root.name, path))

    def apply_both(self, project: Project, random: Random) -> None:
        nodes = random.sample(self.nodes, len(AGENTS))
        join([spawn(self.apply, project, author, node) for author, node in zip(AGENTS, nodes, strict=True)])

    def client(self, number: int, node: Node, random: Random) -> None:
        project = self.create(f"project{number}", node, random.choice([1, 4, 20]), conflicts=random.random() < 0.5)
        if random.random() < 0.3:
            self.save(project, random)
        time.sleep(random.uniform(0, 2))
        self.apply_both(project, random)
        # An apply with an unknown outcome could still take effect after the undo.
        applies = by_name(self.history, "apply")[project.root.name]
        if random.random() < 0.5 and all(apply.outcome != "unknown" for apply in applies):
            self.attempt("undo", project, "first", random.choice(self.nodes))

    def finish(self) -> None:
        for project in self.projects:
            if project.leftovers():
                # The next apply must complete or undo an interrupted one.
                self.apply(project, "second", self.nodes[0])
            self.history.append(observation("final-project", project.root.name, result=project.snapshot()))

    def interrupt(self, action: str, project: Project, node: Node, directory: str, number: signal.Signals) -> threading.Thread:
        """Starts the first agent's apply or undo, and returns its client once the signal has stopped the node."""
        with signal_on_change(project.root / directory, node, number):
            client = spawn(self.attempt, action, project, "first", node)
            self.cluster.wait(f"{action} to write", lambda: has_stopped(node) or not client.is_alive(), 0.02)
        # A dying process closes its connections before it can be waited for.
        if not poll(lambda: has_stopped(node), now() + 2 * self.cluster.options.time_scale, 0.02):
            raise InconclusiveError(f"the {action} wrote nothing")
        self.history.append(observation("interrupted-project", project.root.name, result=project.snapshot()))
        return client

    def race(self, name: str, node: Node, random: Random) -> None:
        """Applies two agents' changes through two nodes at once."""
        self.apply_both(self.create(name, node, SCENARIO_FILES, conflicts=random.random() < 0.5), random)

    def save_during_apply(self, name: str, node: Node, random: Random) -> None:
        """Saves a file after the apply has compared it, during staging or between two swaps."""
        project = self.create(name, node, SCENARIO_FILES, conflicts=False)
        client = self.interrupt("apply", project, node, random.choice([".", "a"]), signal.SIGSTOP)
        with node.frozen():
            self.save(project, random)
        client.join()
        if name not in by_name(self.history, "save"):
            raise InconclusiveError("the apply had already replaced every file")

    def freeze_during_apply(self, name: str, node: Node, random: Random) -> None:
        """Freezes a node during an apply, while another node applies other changes."""
        project = self.create(name, node, SCENARIO_FILES, conflicts=random.random() < 0.5)
        other = random.choice(node.others())
        client = self.interrupt("apply", project, node, random.choice([".", "a"]), signal.SIGSTOP)
        with node.frozen():
            is_decided = poll(lambda: self.attempt("apply", project, "second", other), now() + TAKEOVER_SECS, 1)
        client.join()
        if not is_decided:
            self.apply(project, "second", other)

    def kill_during_apply(self, name: str, node: Node, random: Random) -> None:
        """Kills a node halfway through an apply."""
        self.crash("apply", self.create(name, node, SCENARIO_FILES, conflicts=random.random() < 0.5), node, random)

    def kill_during_undo(self, name: str, node: Node, random: Random) -> None:
        """Kills a node halfway through an undo."""
        project = self.create(name, node, SCENARIO_FILES, conflicts=False)
        self.apply(project, "first", node)
        self.crash("undo", project, node, random)

    def crash(self, action: str, project: Project, node: Node, random: Random) -> None:
        """Either the next apply or the restart comes first after the crash, and the person may save a file before both."""
        self.interrupt(action, project, node, random.choice(DIRECTORIES), signal.SIGKILL).join()
        with node.killed():
            if action == "apply" and random.random() < 0.5:
                self.save(project, random)
            if random.random() < 0.5:
                self.apply(project, "second", node.others()[0])


def check_files(name: str, snapshot: Snapshot) -> Iterator[str]:
    """Every file is present and whole at all times."""
    if missing := [path for path, text in snapshot.files.items() if text is None]:
        yield f"missing files: {name} lacks {len(missing)}, such as {missing[0]}"
    for path, text in snapshot.files.items():
        if text is not None:
            for author in (*AGENTS, PERSON):
                text = text.replace(author, "free")
            if text != original_text(path):
                yield f"damaged file: {path} in {name}"


def check_author(name: str, author: str, operations: History, snapshot: Snapshot) -> Iterator[str]:
    requests = [operation for operation in operations if operation.value == author]
    applied = combined_outcome(of_kind(requests, "apply"))
    undone = combined_outcome(of_kind(requests, "undo"))
    count = sum(author in (text or "") for text in snapshot.files.values())
    facts = f"{count} of {len(snapshot.files)} files in {name} have the change after {' '.join(map(str, requests[-3:]))}"
    if applied == "ok" and undone == "refused" and count < len(snapshot.files):
        yield f"lost apply: {facts}"
    elif applied == "refused" and count:
        yield f"refused but applied: {facts}"
    elif undone == "ok" and count:
        yield f"lost undo: {facts}"
    elif 0 < count < len(snapshot.files):
        yield f"partial apply: {facts}"


def check(history: History) -> Iterator[str]:
    for name, operations in by_name(history, "apply", "undo", "save", "interrupted-project", "final-project").items():
        for observed in of_kind(operations, "interrupted-project", "final-project"):
            yield from check_files(name, observed.result)
        for final in of_kind(operations, "final-project"):
            snapshot: Snapshot = final.result
            for author in AGENTS:
                yield from check_author(name, author, operations, snapshot)
            for save in of_kind(operations, "save"):
                if PERSON not in (snapshot.files[save.value] or ""):
                    yield f"lost save: the person's edit of {save.value} in {name} is gone"
            if snapshot.leftovers:
                yield f"leftover files: {snapshot.leftovers} in {name}"
