"""Implements `scripts/test --list` and `scripts/test --suite`."""

import argparse
import contextlib
import difflib
import os
import signal
import subprocess
import sys
import time

import environment
from catalog import FIRST_TIER, PARTS, ROOT, SUITES, Suite
from jobs import CLEANUP_SECS, STOP_SIGNALS


def print_list() -> None:
    width = max(map(len, SUITES))
    for part, heading in PARTS.items():
        print(f"{heading} (.ci/run):" if part == FIRST_TIER else f"\n{heading} (.ci/run --full {part}):")
        for suite in SUITES.values():
            if suite.part == part:
                needs = f" [needs {', '.join(suite.needs)}]" if suite.needs else ""
                print(f"  {suite.name:{width}}  {suite.covers}{needs}")
    print("\nRun one with `scripts/test --suite NAME`. tests/README.md says where a new test goes.")


def find_suites(names: str) -> list[Suite]:
    for name in names.split(","):
        if name not in SUITES:
            suggestion = "".join(f" (did you mean {similar}?)" for similar in difflib.get_close_matches(name, SUITES, n=1))
            raise argparse.ArgumentTypeError(f"no suite is named {name!r}{suggestion}; see scripts/test --list")
    return [SUITES[name] for name in names.split(",")]


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/test", add_help=False, allow_abbrev=False)
    parser.add_argument("--suite", dest="suites", metavar="NAME", type=find_suites, action="extend", required=True)
    parser.add_argument("--prerequisites", action="store_true")
    parser.add_argument("filters", metavar="FILTER", nargs="*")
    end = arguments.index("--") if "--" in arguments else len(arguments)
    options = parser.parse_intermixed_args(arguments[:end])
    options.extra = arguments[end + 1 :]
    for suite in options.suites:
        if options.filters and not suite.filter_template:
            parser.error(f"the suite {suite.name} takes no filter; to run several suites, separate their names with commas")
        if options.extra and '"$@"' not in suite.script:
            parser.error(f"the suite {suite.name} takes no arguments")
    return options


def passes(suite: Suite, options: argparse.Namespace) -> bool:
    try:
        environment.install_prerequisites(suite)
        if options.prerequisites:
            if suite.python_group:
                environment.python_with(suite.python_group)
            return True
        variables = environment.variables(suite)
    except environment.SetupError as error:
        print(f"error: cannot run the suite {suite.name}: {error}", file=sys.stderr)
        return False
    filters = [word.format(text) for text in options.filters for word in suite.filter_template.split()]
    command = ["bash", "-euo", "pipefail", "-c", suite.script, suite.name, *filters, *options.extra]
    # A stop signal during the start would skip the wait below, so it is held until then.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)

    def restore_mask() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    process = subprocess.Popen(command, cwd=ROOT, env=variables, preexec_fn=restore_mask)
    try:
        restore_mask()
        return process.wait() == 0
    finally:
        # A stop signal reaches the whole process group, and CI kills whatever remains when this process exits.
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(CLEANUP_SECS)
        process.kill()


def main() -> int:
    if sys.argv[1:] == ["--list"]:
        print_list()
        return 0
    options = parse(sys.argv[1:])
    # Debian puts HAProxy outside an ordinary user's PATH.
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    success = "is ready" if options.prerequisites else "passed"
    failed = []
    for suite in options.suites:
        started = time.monotonic()
        has_passed = passes(suite, options)
        print(f"Suite {suite.name} {success if has_passed else 'FAILED'} after {time.monotonic() - started:.0f} s", flush=True)
        if not has_passed:
            failed.append(suite.name)
    if failed and len(options.suites) > 1:
        print(f"Failed suites: {', '.join(failed)}")
    return 1 if failed else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda number, _frame: sys.exit(128 + number))
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
