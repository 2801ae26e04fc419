"""The phases of a run: random faults under load, scenarios, final reads and the checks."""

import copy
import itertools
import json
import time
from collections.abc import Callable
from random import Random
from typing import Any

from .faults import Nemesis
from .history import History
from .nodes import Cluster, Node
from .report import Report, find_anomalies, save_history
from .scaling import Scaler
from .timing import LivenessError, join, now, spawn
from .workloads.agents import Agents
from .workloads.approvals import Approvals, received_calls
from .workloads.base import InconclusiveError, Workload
from .workloads.files import Files
from .workloads.lists import Commands, Lists
from .workloads.programs import Programs
from .workloads.projects import Projects
from .workloads.rows import Rows
from .workloads.tags import Tags

WORKLOADS: dict[str, Callable[[Cluster, History], Workload]] = {
    "tags": Tags,
    "lists": Lists,
    "files": Files,
    "programs": Programs,
    "commands": Commands,
    "approvals": Approvals,
    "agents": Agents,
    "projects": Projects,
    "rows": Rows,
}
# A scenario is a method of a workload. It aims one fault at a moment that random faults rarely hit.
SCENARIOS: dict[str, tuple[str, Callable[[Any, str, Node, Random], None]]] = {
    "start-kill": ("agents", Agents.kill_during_start),
    "apply-race": ("projects", Projects.race),
    "call-freeze": ("approvals", Approvals.freeze_before_call),
    "agent-delete": ("agents", Agents.delete_while_running),
    "apply-save": ("projects", Projects.save_during_apply),
    "call-resume": ("approvals", Approvals.resume_in_session),
    "apply-freeze": ("projects", Projects.freeze_during_apply),
    "agent-drain": ("agents", Agents.drain_during_model_call),
    "apply-kill": ("projects", Projects.kill_during_apply),
    "agent-lock": ("agents", Agents.write_to_workspace),
    "undo-kill": ("projects", Projects.kill_during_undo),
}
SCENARIO_ATTEMPTS_MAX = 3
WARM_UP_SECS = 1.5


class Harness:
    def __init__(self, cluster: Cluster, history: History, report: Report) -> None:
        self.cluster = cluster
        self.options = cluster.options
        self.history = history
        self.report = report
        self.nemesis = Nemesis(cluster, history)
        self.scenarios = self.select_scenarios()
        names = dict.fromkeys([*self.options.workloads, *(SCENARIOS[name][0] for name in self.scenarios)])
        self.workloads = {name: WORKLOADS[name](cluster, history) for name in names}

    def select_scenarios(self) -> list[str]:
        """Consecutive seeds take consecutive scenarios, so that a range of seeds covers them evenly."""
        names = self.options.scenarios
        count = self.options.scenarios_max
        if count is None or count >= len(names):
            return names
        first = self.options.seed * count % len(names)
        return list(itertools.islice(itertools.cycle(names), first, first + count))

    def run(self) -> None:
        self.cluster.start()
        try:
            for workload in self.workloads.values():
                workload.prepare()
            if self.options.workloads:
                self.run_random_faults()
            for index, name in enumerate(self.scenarios):
                spawn(self.run_scenario, index, name).join()
            self.cluster.wait_ready()
            join([spawn(workload.finish) for workload in self.workloads.values()])
            if "lists" in self.options.workloads:
                self.cluster.wait("history to be packed", self.has_packed, 1)
            self.compare_replicas()
            self.cluster.admin("status")
        finally:
            self.check()

    def run_random_faults(self) -> None:
        end = self.cluster.faults_end = now() + self.options.seconds
        drivers = [spawn(self.workloads[name].drive, end) for name in self.options.workloads]
        drivers += [spawn(Scaler(self.nemesis, node).run, end) for node in self.cluster.compute_nodes]
        time.sleep(WARM_UP_SECS)
        self.nemesis.run(end)
        join(drivers)
        for window in self.nemesis.windows:
            self.report.add_fault(self.history, window, self.options.gap_max * self.options.time_scale)

    def run_scenario(self, index: int, name: str) -> None:
        workload, scenario = SCENARIOS[name]
        for attempt in range(SCENARIO_ATTEMPTS_MAX):
            self.cluster.wait_ready()
            label = f"{name}-{index}-{attempt}"
            random = Random(f"{self.options.seed}-{label}")
            print(f"{now():5.1f} s {name}", flush=True)
            try:
                scenario(self.workloads[workload], label, random.choice(self.cluster.nodes), random)
            except InconclusiveError as error:
                print(f"        inconclusive: {error}")
            else:
                self.report.scenarios += 1
                return
        raise LivenessError(f"{name} was inconclusive {SCENARIO_ATTEMPTS_MAX} times")

    def has_packed(self) -> bool:
        return any(node.metrics().get("history_packed_runs_total") for node in self.cluster.nodes)

    def compare_replicas(self) -> None:
        hashes = json.loads(self.cluster.wait("the replicas' hashes", lambda: self.cluster.try_admin("hash", "--output", "json").stdout))
        if not hashes["equal"]:
            self.report.anomalies.append(f"replicas differ: {hashes['nodes']}")

    def check(self) -> None:
        self.history.extend(received_calls(self.cluster.tools))
        # After an interruption, clients may still be changing their operations.
        history = [copy.copy(operation) for operation in self.history]
        if self.options.keep:
            save_history(self.options.keep, history, self.nemesis.windows)
        self.report.anomalies += [*find_anomalies(history), *self.cluster.crashes()]
