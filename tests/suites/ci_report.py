"""The progress and the summary of .ci/run."""

import re
import time
from pathlib import Path
from typing import Self

from catalog import SUITES
from jobs import Job, JobResult, Outcome

FAILURE_LINES_SHOWN = 60
LINE_CHARACTERS_MAX = 400


def processor_name() -> str:
    found = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.M)
    return found[1] if found else "an unknown processor"


def row(result: JobResult) -> str:
    suite = SUITES.get(result.job.name)
    text = f"{result.elapsed_secs:7.0f} {result.cpu_secs:6.0f} {suite.budget_secs if suite else '':6}  {result.job.name}"
    if result.outcome != Outcome.PASSED:
        return f"{text}: {result.outcome.name}"
    # Machines differ too much in speed for this to be a failure.
    return f"{text}: OVER BUDGET" if suite and result.cpu_secs > suite.budget_secs else text


class Report:
    """Prints the summary when its block ends, also after an interruption."""

    def __init__(self) -> None:
        self.started = time.monotonic()
        self.results: list[JobResult] = []
        self.notes: list[str] = []

    def __enter__(self) -> Self:
        return self

    @property
    def failures(self) -> list[JobResult]:
        return [result for result in self.results if result.outcome != Outcome.PASSED]

    def announce(self, job: Job) -> Job:
        print(f"--- {time.monotonic() - self.started:.0f} s: starting {job.name}, with its output in {job.log}", flush=True)
        return job

    def add(self, result: JobResult) -> None:
        self.results.append(result)
        print(f"\n=== {result.job.name}\n{result.output}", flush=True)
        self.notes += re.findall(r"^(?:!!! .*|\d+ passed, \d+ failed, \d+ skipped)$", result.output, re.M)

    def note(self, text: str) -> None:
        self.notes.append(text)

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        print(f"\n=== Times in seconds, on {processor_name()}", "elapsed    CPU budget", *map(row, self.results), *self.notes, sep="\n")
        # Failures come last, because some readers get only the end of the output.
        for result in self.failures:
            lines = result.output.splitlines()[-FAILURE_LINES_SHOWN:]
            print(f"--- The end of {result.job.log}", *(line[:LINE_CHARACTERS_MAX] for line in lines), sep="\n")
        times = f"{time.monotonic() - self.started:.0f} s ({sum(result.cpu_secs for result in self.results):.0f} s of CPU time)"
        if error or self.failures:
            print(f"FAILED after {times}: {', '.join(result.job.name for result in self.failures) or 'interrupted'}")
        else:
            print(f"Passed in {times}")
