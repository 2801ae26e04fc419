#!/usr/bin/env python3
"""Sends three nodes behind HAProxy ten times their capacity, with one kind of request after another.

Fails after an election, a request without an answer, an answer that is neither a right result nor a refusal with a time
to wait, a failed health check, a failed run of another owner, a lost write, or if the cluster does not return to normal.
Unless --ignore-timings is given, it also fails if a figure misses its goal.
"""

import argparse
import json
import resource
import shutil
import statistics
import sys
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import footprint
from overload_cluster import BalancedCluster, Flood, Outcome, deploy
from overload_kinds import KINDS, Kind, SmallSession, Stateless, Tasks, Verdict, calibrated_work

MODEST_RUNS_PER_SEC = 1
SETTLING_SECS = 10
SETTLING_SECS_MAX = 120
SERVED_SHARE_MIN = 0.8
SERVED_MEDIAN_SECS_MAX = 5
REFUSAL_MEDIAN_SECS_MAX = 0.1
HEADER = (
    "| Load | Capacity, a second | Sent | Served, of capacity | Median served | Refused | Median refusal | Unanswered | Other errors "
    "| New terms | Another owner: served, median | Status during the load | After 10 s | Peak RSS (anonymous), MiB "
    "| Cores: node processes, generator and HAProxy |\n|---|" + "---:|" * 10 + "---|---|---:|---:|"
)

Judged = dict[Verdict, list[Outcome]]


def judge(kind: Kind, outcomes: list[Outcome]) -> Judged:
    judged: Judged = {verdict: [] for verdict in Verdict}
    for outcome in outcomes:
        judged[kind.verdict(outcome)].append(outcome)
    return judged


def median_secs(outcomes: list[Outcome]) -> float:
    return statistics.median(outcome.latency_secs for outcome in outcomes) if outcomes else 0


def describe(outcomes: list[Outcome]) -> str:
    """The number of each status, with an example."""
    examples = {outcome.status: outcome for outcome in reversed(outcomes)}
    return "; ".join(
        f"{count} with status {status}, the first after {examples[status].due_secs:.1f} s: {examples[status].text!r:.400}"
        for status, count in Counter(outcome.status for outcome in outcomes).items()
    )


@dataclass
class Trial:
    """The overload with one kind of request."""

    title: str
    capacity: float
    served_share: float
    greedy: Judged
    modest: Judged
    new_terms: int
    failed_health_checks: int
    problems_during: list[str]
    abnormal_after_settling: list[str]
    queued_tasks_after_settling: int
    abnormal_at_last: list[str]
    mismatches: list[str]
    peak_rss_mib: float
    peak_anonymous_mib: float
    nodes_cores: float
    senders_cores: float

    def row(self) -> str:
        served, refused, unanswered, wrong = (self.greedy[verdict] for verdict in Verdict)
        modest = self.modest[Verdict.SERVED]
        backlog = [f"{self.queued_tasks_after_settling:,} queued tasks"] if self.queued_tasks_after_settling else []
        cells = [
            self.title,
            f"{self.capacity:,.0f}",
            f"{sum(map(len, self.greedy.values())):,}",
            f"{self.served_share:.0%}",
            f"{median_secs(served):.2f} s",
            f"{len(refused):,}",
            f"{median_secs(refused) * 1000:,.0f} ms" if refused else "",
            f"{len(unanswered):,}",
            f"{len(wrong):,}",
            str(self.new_terms),
            f"{len(modest)} of {sum(map(len, self.modest.values()))}, {median_secs(modest) * 1000:,.0f} ms",
            ", ".join(self.problems_during) or "healthy",
            ", ".join((self.abnormal_after_settling or ["normal"]) + backlog),
            f"{self.peak_rss_mib:.0f} ({self.peak_anonymous_mib:.0f})",
            f"{self.nodes_cores:.2f}, {self.senders_cores:.2f}",
        ]
        return f"| {' | '.join(cells)} |"

    def faults(self) -> list[str]:
        """What must not happen on any machine."""
        modest_failures = [outcome for verdict in Verdict if verdict is not Verdict.SERVED for outcome in self.modest[verdict]]
        conditions = [
            (self.new_terms, f"{self.new_terms} new terms"),
            (self.failed_health_checks, f"HAProxy took a node out of the rotation {self.failed_health_checks} times"),
            (not self.greedy[Verdict.SERVED], "nothing was served"),
            (self.greedy[Verdict.UNANSWERED], f"unanswered requests: {describe(self.greedy[Verdict.UNANSWERED])}"),
            (self.greedy[Verdict.WRONG], f"neither served nor refused: {describe(self.greedy[Verdict.WRONG])}"),
            (modest_failures, f"another owner's runs failed: {describe(modest_failures)}"),
            (self.abnormal_at_last, f"not normal after {SETTLING_SECS_MAX} s: {', '.join(self.abnormal_at_last)}"),
            (self.mismatches, f"{len(self.mismatches)} differences from the acknowledged writes: {'; '.join(self.mismatches[:3])}"),
        ]
        return [message for has_failed, message in conditions if has_failed]

    def missed_goals(self) -> list[str]:
        served_secs, refused_secs = median_secs(self.greedy[Verdict.SERVED]), median_secs(self.greedy[Verdict.REFUSED])
        conditions = [
            (self.served_share < SERVED_SHARE_MIN, f"less than {SERVED_SHARE_MIN:.0%} of the capacity was served"),
            (served_secs >= SERVED_MEDIAN_SECS_MAX, f"the median served request took {SERVED_MEDIAN_SECS_MAX} s or more"),
            (refused_secs >= REFUSAL_MEDIAN_SECS_MAX, f"the median refusal took {REFUSAL_MEDIAN_SECS_MAX} s or more"),
            (self.abnormal_after_settling, f"not normal after {SETTLING_SECS} s"),
        ]
        return [message for is_missed, message in conditions if is_missed]


def sleep_until(monotonic_secs: float) -> None:
    time.sleep(max(0, monotonic_secs - time.monotonic()))


def peak_anonymous_mib(cluster: BalancedCluster, until_secs: float) -> float:
    """Samples until the given time, because the kernel records only the peak of the whole RSS."""
    peak_mib = cluster.memory_mib("RssAnon")
    while time.monotonic() < until_secs:
        sleep_until(min(until_secs, time.monotonic() + 0.25))
        peak_mib = max(peak_mib, cluster.memory_mib("RssAnon"))
    return peak_mib


def abnormalities(cluster: BalancedCluster, small_task: Flood) -> list[str]:
    """Also checks the task that the other owner has created during the load."""
    found = cluster.abnormalities()
    [created] = small_task.outcomes()
    if created.status != 201:
        return [*found, f"another owner's task got status {created.status}"]
    status = cluster.modest.call(f"/api/tasks/{json.loads(created.text)['task_id']}")["status"]
    return found if status == "succeeded" else [*found, f"another owner's task is {status}"]


def run_trial(cluster: BalancedCluster, kind: Kind, options: argparse.Namespace) -> Trial:
    term, failed_health_checks = cluster.term(), cluster.failed_health_checks()
    capacity, outcomes = kind.measure_capacity(options.capacity_seconds)
    if not capacity:
        sys.exit(f"{kind.title}: nothing was served without overload: {describe(outcomes)}")

    cluster.reset_peak_memory()
    balancer_pid = cluster.balancer.process.pid
    balancer_ms, nodes_ms = footprint.process_cpu_ms(balancer_pid), cluster.own_cpu_ms()
    small_kinds = [small(cluster.modest, "") for small in (Stateless, SmallSession)]
    small_floods = [cluster.modest.flood(small.request, options.seconds, rate=MODEST_RUNS_PER_SEC) for small in small_kinds]
    flood = cluster.greedy.flood(kind.request, options.seconds, rate=capacity * options.factor)
    started_unix_secs, ends_secs = time.time(), time.monotonic() + options.seconds
    anonymous_mib = peak_anonymous_mib(cluster, ends_secs - options.seconds / 4)
    small_task = cluster.modest.flood(Tasks(cluster.modest, "").request, 1, rate=1)
    problems_during = cluster.problems()
    anonymous_mib = max(anonymous_mib, peak_anonymous_mib(cluster, ends_secs))
    senders_ms = footprint.process_cpu_ms(flood.process.pid) + footprint.process_cpu_ms(balancer_pid) - balancer_ms
    nodes_ms = cluster.own_cpu_ms() - nodes_ms

    anonymous_mib = max(anonymous_mib, peak_anonymous_mib(cluster, ends_secs + SETTLING_SECS))
    abnormal_after_settling = abnormal = abnormalities(cluster, small_task)
    queued_tasks = cluster.queued_tasks()
    overload = flood.outcomes()
    if options.logs:
        shutil.copy(flood.output, options.logs / f"{type(kind).__name__.lower()}.jsonl")
    small_outcomes = [outcome for small_flood in small_floods for outcome in small_flood.outcomes()]
    while abnormal and time.monotonic() < ends_secs + SETTLING_SECS_MAX:
        time.sleep(1)
        abnormal = abnormalities(cluster, small_task)
    peak_rss_mib = cluster.memory_mib("VmHWM")

    # A cluster that has returned to normal refuses none of these.
    afterwards = cluster.greedy.flood(kind.request, 1, rate=len(cluster.nodes)).outcomes()
    if len(kind.served(afterwards)) < len(afterwards):
        abnormal = [*abnormal, f"later requests got {describe(afterwards)}"]
    everything = judge(kind, outcomes + overload + afterwards)
    has_unknown = bool(everything[Verdict.UNANSWERED] or everything[Verdict.WRONG])
    return Trial(
        title=kind.title,
        capacity=capacity,
        served_share=kind.finished_during(overload, started_unix_secs, options.seconds) / (capacity * options.seconds),
        greedy=judge(kind, overload),
        modest=judge(small_kinds[0], small_outcomes),
        mismatches=kind.mismatches(everything[Verdict.SERVED], has_unknown),
        new_terms=cluster.term() - term,
        failed_health_checks=cluster.failed_health_checks() - failed_health_checks,
        problems_during=problems_during,
        abnormal_after_settling=abnormal_after_settling,
        queued_tasks_after_settling=queued_tasks,
        abnormal_at_last=abnormal,
        peak_rss_mib=peak_rss_mib,
        peak_anonymous_mib=anonymous_mib,
        nodes_cores=nodes_ms / 1000 / options.seconds,
        senders_cores=senders_ms / 1000 / options.seconds,
    )


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, help="the mcp-v8 binary")
    parser.add_argument("kinds", nargs="*", metavar="KIND", help=f"any of {', '.join(KINDS)}; by default, all")
    parser.add_argument("--load", type=Path, help="the mcp-v8-load binary; by default, the one beside the program")
    parser.add_argument("--seconds", type=float, default=24, help="the duration of each kind's overload")
    parser.add_argument("--capacity-seconds", type=float, default=6, help="the duration of each measurement of capacity")
    parser.add_argument("--factor", type=float, default=10, help="the load, as a multiple of the capacity")
    parser.add_argument("--ignore-timings", action="store_true", help="pass even if a figure misses its goal")
    parser.add_argument("--logs", type=Path, help="a directory for the logs, and for the outcome of each request")
    options = parser.parse_intermixed_args()
    if unknown := set(options.kinds) - KINDS.keys():
        parser.error(f"no kind is named {unknown.pop()}; the kinds are {', '.join(KINDS)}")
    options.load = options.load or options.program.with_name("mcp-v8-load")
    if not options.load.is_file():
        parser.error(f"{options.load} is missing; run `cargo build --release --package mcp-v8-load`, or pass --load")
    return options


def main() -> None:
    options = parse_options()
    # The generator needs a descriptor for each open request.
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    failures = []
    with deploy(str(options.program), str(options.load.resolve()), options.logs) as cluster:
        work = calibrated_work(cluster.modest)
        print(f"{options.factor:g} times the capacity, for {options.seconds:g} s of each kind.\n\n{HEADER}", flush=True)
        for name in [name for name in KINDS if name in (options.kinds or KINDS)]:
            trial = run_trial(cluster, KINDS[name](cluster.greedy, work), options)
            print(trial.row(), flush=True)
            found = trial.faults() + ([] if options.ignore_timings else trial.missed_goals())
            print(*(f"FAILED: {trial.title}: {failure}\n" for failure in found), sep="", end="", file=sys.stderr, flush=True)
            failures += found
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
