"""Runs the Rust tests for `scripts/test`, each in its own process."""

import argparse
import os
import re
import shutil
import sys
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from jobs import Job, JobResult, Outcome, exit_on_signals, run_jobs
from rust_catalog import RustTest, build_program, build_tests, programs, target_directory

# The modules that --quick runs. None of them starts a cluster.
QUICK_TESTS = re.compile(r"tests/it:(api|http|http_bad_input|http_follow|mcp)::")
# `PROGRAM:NAME`. The paths in a test's name have two colons.
PROGRAM_FILTER = re.compile(r"(?P<source>[\w./-]+):(?!:)(?P<name>.*)")
CONCURRENCY_MAX = 16
TIMEOUT_SECS = 86_400 if "SOAK" in os.environ else 600
SLOWEST_SHOWN = 10


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/test", usage="see scripts/test --help", add_help=False, allow_abbrev=False)
    selection = parser.add_mutually_exclusive_group()
    for flag in "--all", "--rest", "--quick":
        selection.add_argument(flag, action="store_true")
    parser.add_argument("--exact", action="store_true")
    parser.add_argument("--skip", action="append", default=[])
    parser.add_argument("--nocapture", action="store_true")
    parser.add_argument("--check-arguments", action="store_true")
    parser.add_argument("filters", nargs="*")
    options = parser.parse_intermixed_args([argument for argument in sys.argv[1:] if argument != "--"])
    # Most tests wait for other processes, so more of them can run at once than there are CPUs.
    concurrency = os.environ.get("RUST_TEST_THREADS") or str(min(2 * len(os.sched_getaffinity(0)), CONCURRENCY_MAX))
    if not concurrency.isdecimal() or int(concurrency) == 0:
        parser.error(f"RUST_TEST_THREADS must be a positive number, not {concurrency!r}")
    options.concurrency = int(concurrency)
    return options


def split_filter(text: str) -> tuple[str | None, str]:
    """The source of the test program that a filter names, if any, and the rest of the filter."""
    match = PROGRAM_FILTER.fullmatch(text)
    return (os.path.normpath(match["source"]), match["name"]) if match else (None, text)


def build_selected(options: argparse.Namespace) -> list[RustTest]:
    """Builds the test programs that the filters name, or all if a filter names none."""
    sources = {"tests/it"} if options.quick else {split_filter(text)[0] for text in options.filters}
    named = sorted(source for source in sources if source)
    known = programs()
    if unknown := [source for source in named if source not in known]:
        sys.exit(f"error: there is no test program {unknown[0]!r}. The programs are:\n    " + "\n    ".join(sorted(known)))
    if not named or None in sources:
        return build_tests()
    return sorted((test for source in named for test in build_program(source, known[source])), key=str)


def is_selected(test: RustTest, options: argparse.Namespace) -> bool:
    def matches(text: str) -> bool:
        source, name = split_filter(text)
        if source not in (None, test.source):
            return False
        return name == test.name if options.exact else name in (test.name if source else str(test))

    if any(map(matches, options.skip)) or (options.filters and not any(map(matches, options.filters))):
        return False
    if options.quick:
        return bool(QUICK_TESTS.match(str(test)))
    if options.rest:
        return test.tier == "full"
    return bool(options.all or options.filters or test.tier == "first")


def has_timed_out(result: JobResult) -> bool:
    """Whether a test failed only by waiting too long. Any other panic may be a real race, so it is never repeated."""
    panics = re.findall(r"panicked at .*\n?(.*)", result.output)
    if result.outcome == Outcome.PASSED or not all(message.startswith("TIMEOUT waiting for") for message in panics):
        return False
    return bool(panics) or result.outcome == Outcome.TIMED_OUT


def run_batch(tests: Sequence[RustTest], concurrency: int, logs: Path, *, shows_output: bool) -> dict[RustTest, JobResult]:
    def job_of(test: RustTest) -> Job:
        command = [str(test.executable), "--exact", test.name, "--nocapture", "--test-threads=2"]
        variables = {"CARGO_MANIFEST_DIR": str(test.package_directory)}
        return Job(str(test), command, test.package_directory, logs / test.source / f"{test.name}.log", TIMEOUT_SECS, variables)

    by_name = {str(test): test for test in tests}
    results = {}
    for result in run_jobs(map(job_of, tests), concurrency):
        results[by_name[result.job.name]] = result
        verdict = "ok" if result.outcome == Outcome.PASSED else result.outcome.name
        print(f"{verdict} {result.elapsed_secs:6.1f} s {result.cpu_secs:6.1f} s CPU  {result.job.name}", flush=True)
        if shows_output or result.outcome != Outcome.PASSED:
            print(result.output, flush=True)
    return results


def run_tests(tests: Sequence[RustTest], concurrency: int, logs: Path, *, shows_output: bool = False) -> bool:
    """Runs the tests and prints their summary. Returns whether all passed."""
    # The slow tests are in tests/it. Starting them first lets the short ones fill the end.
    parallel = sorted((test for test in tests if not test.runs_alone), key=lambda test: test.source != "tests/it")
    results = run_batch(parallel, concurrency, logs, shows_output=shows_output)
    timed_out = [test for test, result in results.items() if has_timed_out(result)]
    results |= run_batch([*(test for test in tests if test.runs_alone), *timed_out], 1, logs / "alone", shows_output=shows_output)

    print("\nThe slowest tests:")
    for result in sorted(results.values(), key=lambda result: -result.elapsed_secs)[:SLOWEST_SHOWN]:
        print(f"{result.elapsed_secs:6.1f} s  {result.job.name}")
    failed = [test for test, result in results.items() if result.outcome != Outcome.PASSED]
    skipped = report_skipped({test: result for test, result in results.items() if test not in failed})
    for test in timed_out:
        print(f"!!! REPEATED alone after a timeout: {test}")
    for test in failed:
        panic = re.search(r"panicked at .*\n?.{0,400}", results[test].output)
        print(f"Failed: {test}", panic[0] if panic else "It crashed or hung.", f"Output: {results[test].job.log}", sep="\n    ")
    print(f"{len(results) - len(failed) - skipped} passed, {len(failed)} failed, {skipped} skipped")
    return not failed


def report_skipped(results: dict[RustTest, JobResult]) -> int:
    """Lists and counts the tests that called `skip` of tests/it/support/skip.rs, which the harness counts as passed."""
    by_reason: dict[str, list[RustTest]] = {}
    for test, result in results.items():
        if skip := re.search(r"^SKIPPED .*?: (.*)", result.output, re.M):
            by_reason.setdefault(skip[1], []).append(test)
    for reason, tests in by_reason.items():
        print(f"Skipped because {reason}", *sorted(test.name for test in tests), sep="\n    ")
    return sum(map(len, by_reason.values()))


def report_omitted(tests: Sequence[RustTest]) -> None:
    if tests:
        modules = Counter(test.name.partition("::")[0] if test.source == "tests/it" else test.source for test in tests)
        print(f"Left out: {len(tests)} slower Rust tests, which `scripts/test --all` includes:")
        print("   ", ", ".join(f"{module} ({count})" for module, count in modules.most_common()))
    print("Left out: the other suites, such as python, console and libraries. `scripts/test --list` describes them.")


def main() -> None:
    started = time.monotonic()
    options = parse_arguments()
    if options.check_arguments:
        return
    exit_on_signals()
    tests = build_selected(options)
    selected = [test for test in tests if is_selected(test, options)]
    if not selected:
        sys.exit("error: no test matches the filters")
    build_secs = time.monotonic() - started
    logs = target_directory() / "test-logs" / str(os.getpid())
    has_passed = run_tests(selected, options.concurrency, logs, shows_output=options.nocapture)
    print(f"Took {time.monotonic() - started:.0f} s, of which {build_secs:.0f} s were the build.")
    if not (options.filters or options.skip or options.quick or options.rest):
        report_omitted([test for test in tests if not is_selected(test, options)])
    if not has_passed:
        sys.exit(1)
    shutil.rmtree(logs)


if __name__ == "__main__":
    main()
