"""Runs commands in parallel, each with a time limit, a log file and a measurement of its CPU time.

Each command has a supervisor process that adopts its orphans. The CPU time therefore includes nodes that a test killed,
and no process outlives its job.
"""

import contextlib
import ctypes
import os
import signal
import time
import traceback
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path

PR_SET_PDEATHSIG = 1
PR_SET_CHILD_SUBREAPER = 36
# The time that a stopped command gets to remove its mounts and namespaces.
CLEANUP_SECS = 20
STOP_SIGNALS = (signal.SIGHUP, signal.SIGINT, signal.SIGTERM)


class Outcome(Enum):
    """The values are the supervisor's exit codes."""

    PASSED = 0
    FAILED = 1
    TIMED_OUT = 2


@dataclass(frozen=True)
class Job:
    name: str
    command: Sequence[str | Path]
    directory: Path
    log: Path
    timeout_secs: float
    variables: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class JobResult:
    job: Job
    outcome: Outcome
    elapsed_secs: float
    cpu_secs: float

    @property
    def output(self) -> str:
        return self.job.log.read_text(errors="replace")


def exit_on_signals() -> None:
    """Turns the stop signals into SystemExit, so that running jobs are stopped and the summary is printed."""

    def stop(number: int, _frame: object) -> None:
        raise SystemExit(128 + number)

    for number in STOP_SIGNALS:
        signal.signal(number, stop)


def wait_for(pid: int, timeout_secs: float) -> Outcome | None:
    """Reaps children until this one exits. Returns None after the timeout or a stop signal."""
    deadline = time.monotonic() + timeout_secs
    while (remaining_secs := deadline - time.monotonic()) > 0:
        child, status = os.waitpid(-1, os.WNOHANG)
        if child == pid:
            return Outcome.FAILED if status else Outcome.PASSED
        if not child:
            received = signal.sigtimedwait([signal.SIGCHLD, *STOP_SIGNALS], remaining_secs)
            if received and received.si_signo in STOP_SIGNALS:
                break
    return None


def kill_descendants() -> None:
    with contextlib.suppress(ChildProcessError):
        while True:
            if os.waitpid(-1, os.WNOHANG)[0]:
                continue
            for pid in filter(str.isdigit, os.listdir("/proc")):
                with contextlib.suppress(OSError):
                    parent = Path("/proc", pid, "stat").read_bytes().rpartition(b")")[2].split()[1]
                    if int(parent) == os.getpid():
                        os.kill(int(pid), signal.SIGKILL)
            signal.sigtimedwait([signal.SIGCHLD], 0.1)


def supervise(job: Job) -> Outcome:
    os.setsid()
    libc = ctypes.CDLL(None)
    libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)
    with job.log.open("w") as log:
        os.dup2(log.fileno(), 1)
        os.dup2(log.fileno(), 2)
    os.chdir(job.directory)
    # Linux shares the CPUs among sessions, so a job with many processes does not starve the others.
    pid = os.posix_spawnp(
        job.command[0],
        tuple(job.command),
        {**os.environ, **job.variables},
        file_actions=[(os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0)],
        setsid=True,
        setsigmask=[],
        setsigdef=signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP},
    )
    outcome = wait_for(pid, job.timeout_secs)
    if outcome is None:
        os.killpg(pid, signal.SIGTERM)
        wait_for(pid, CLEANUP_SECS)
    kill_descendants()
    return outcome or Outcome.TIMED_OUT


def start(job: Job, running: dict[int, tuple[Job, float]]) -> None:
    """Forks the job's supervisor, and adds it to `running` before a signal can interrupt this process."""
    job.log.parent.mkdir(parents=True, exist_ok=True)
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD, *STOP_SIGNALS])
    if pid := os.fork():
        running[pid] = job, time.monotonic()
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        return
    try:
        os._exit(supervise(job).value)
    finally:
        traceback.print_exc()
        os._exit(Outcome.FAILED.value)


def run_jobs(jobs: Iterable[Job], concurrency: int) -> Iterator[JobResult]:
    """Starts the jobs in order, and yields their results as they finish. The caller must have no other children."""
    running: dict[int, tuple[Job, float]] = {}
    waiting = iter(jobs)
    try:
        while True:
            while len(running) < concurrency and (job := next(waiting, None)):
                start(job, running)
            if not running:
                return
            pid, status, usage = os.wait4(-1, 0)
            if pid in running:
                finished, started = running.pop(pid)
                outcome = Outcome(os.WEXITSTATUS(status)) if os.WIFEXITED(status) else Outcome.FAILED
                yield JobResult(finished, outcome, time.monotonic() - started, usage.ru_utime + usage.ru_stime)
    finally:
        for pid in running:
            os.kill(pid, signal.SIGTERM)
        for pid in running:
            os.waitpid(pid, 0)
