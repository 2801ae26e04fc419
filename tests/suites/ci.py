"""Runs the checks of CI: the first tier, which every change must pass, or with --full both tiers."""

import argparse
import hashlib
import os
import resource
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import environment
from catalog import BINARIES, FIRST_TIER, PARTS, PARTS_ON_REQUEST, PREREQUISITES, ROOT, SUITES, TIER_SUITES, Suite
from ci_report import Report
from jobs import Job, Outcome, exit_on_signals, run_jobs

# Suites often wait, so it takes three to keep two CPUs busy. More only cause timeouts.
SUITES_AT_ONCE = 3
STEP_TIMEOUT_SECS = 5400
# scripts/test never installs Prometheus, because its package also starts a server.
INSTALL_TOOLS = """source scripts/common.sh
require prometheus has promtool
require openssl has openssl
install_missing
scripts/test --prerequisites"""
# The script in ../shared builds substitutes for the base images, for machines that reach no registry.
PREPARE_IMAGES = """script=../shared/docker/base-images.sh
[[ ! -x $script ]] || "$script" debian:bookworm-slim haproxy:3.2=haproxy
tests/deploy/containers/packages --prepare"""


def git(*arguments: str, root: Path = ROOT) -> bytes:
    return subprocess.check_output(["git", *arguments], cwd=root)


def source_fingerprint(root: Path = ROOT) -> str:
    """Identifies the content of the working tree, whether or not it is committed."""
    digest = hashlib.sha256()
    for name in sorted(git("ls-files", "-z", "--cached", "--others", "--exclude-standard", root=root).split(b"\0")):
        if (file := root / os.fsdecode(name)).is_file():
            digest.update(name + bytes([os.access(file, os.X_OK)]) + hashlib.sha256(file.read_bytes()).digest())
    return digest.hexdigest()[:16]


def set_variables() -> None:
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    os.environ.setdefault("BUILD_COMMIT", git("log", "-1", "--format=%h %cs").decode().strip())
    os.environ.update(
        CARGO_TERM_COLOR="never",
        CARGO_INCREMENTAL="0",
        # Tests that lack a prerequisite, such as the right to mount, fail instead of being skipped.
        CI="true",
        # Our crates are linted as they are compiled. `cargo clippy` would check every dependency a second time.
        RUSTC_WORKSPACE_WRAPPER="clippy-driver",
        CLIPPY_ARGS="-D__CLIPPY_HACKERY__warnings",
        TARGET_DIRECTORY=str(environment.target_directory()),
    )
    # The suites use these binaries instead of calling Cargo, which could relink them while other suites run.
    for variable, binary in BINARIES.items():
        os.environ[variable] = str(environment.target_directory() / "debug" / binary.path)


class Pipeline:
    """Runs steps and suites, and records which suites have passed with these sources."""

    def __init__(self, directory: Path, fingerprint: str, report: Report) -> None:
        self.logs = directory / "logs"
        self.passed = directory / "passed" / fingerprint
        self.report = report

    def step(self, name: str, command: str) -> Job:
        return Job(name, ["bash", "-euc", command], ROOT, self.logs / f"{name}.log", STEP_TIMEOUT_SECS)

    def suite(self, suite: Suite) -> Job:
        # A release build replaces the debug binaries, and must not go through Clippy, which disables optimisations.
        variables = dict.fromkeys([*BINARIES, "RUSTC_WORKSPACE_WRAPPER"], "") if suite.profile == "release" else {}
        command = ["scripts/test", "--suite", suite.name]
        return Job(suite.name, command, ROOT, self.logs / f"{suite.name}.log", suite.timeout_secs, variables)

    def pending(self, suites: Sequence[Suite], *, resumes: bool) -> list[Suite]:
        """Returns the suites to run, longest first, and reports why the others do not run."""
        pending = []
        for suite in suites:
            if resumes and (self.passed / suite.name).exists():
                self.report.note(f"Passed earlier with the same sources: {suite.name}")
            elif missing := [name for name in suite.needs if PREREQUISITES[name].is_optional and not environment.is_met(name)]:
                self.report.note(f"!!! SKIPPED {suite.name}: it needs {missing[0]} ({PREREQUISITES[missing[0]].remedy})")
            else:
                (self.passed / suite.name).unlink(missing_ok=True)
                pending.append(suite)
        return sorted(pending, key=lambda suite: -suite.budget_secs)

    def run(self, jobs: Sequence[Job], concurrency: int = 1) -> None:
        """A failed step ends the run. A failed suite does not, so that one run reports all failures."""
        for result in run_jobs(map(self.report.announce, jobs), concurrency):
            self.report.add(result)
            if result.job.name not in SUITES:
                if result.outcome != Outcome.PASSED:
                    sys.exit(1)
            elif result.outcome == Outcome.PASSED:
                self.passed.mkdir(parents=True, exist_ok=True)
                (self.passed / result.job.name).touch()

    def run_suites(self, suites: Sequence[Suite]) -> None:
        def scheduled(schedule: str, *parts: str) -> list[Job]:
            return [self.suite(suite) for suite in suites if suite.schedule == schedule and suite.part in parts]

        names = ",".join(suite.name for suite in suites)
        tools = self.step("tools", f"{INSTALL_TOOLS}; scripts/test --prerequisites --suite {names}; rustc -V; node -v; python3 -V")
        crates = self.step("crates", '.ci/cache restore; cargo fetch --locked --quiet --target "$(uname -m)-unknown-linux-gnu"')
        build = self.step("build", "python3 tests/suites/rust_catalog.py --bins --examples; .ci/cache save")
        self.run([crates])
        self.run([tools])
        self.run([build, *scheduled("during-build", *PARTS)], 2)
        if any("docker" in suite.needs for suite in suites):
            self.run([self.step("images", PREPARE_IMAGES)])
        for part in PARTS:
            self.run(scheduled("alone", part))
            self.run(scheduled("parallel", part), SUITES_AT_ONCE)


def parse_arguments() -> argparse.Namespace:
    tier_parts = [part for part in PARTS if part not in PARTS_ON_REQUEST]
    epilog = f"The parts are: {', '.join(tier_parts)}. Only if named: {', '.join(PARTS_ON_REQUEST)}."
    parser = argparse.ArgumentParser(prog=".ci/run", description=__doc__, epilog=epilog, allow_abbrev=False)
    parser.add_argument("--full", nargs="*", metavar="NAME", help="run both tiers, or only these parts or suites; skips what has passed")
    parser.add_argument("--restart", action="store_true", help="with --full, also run the suites that have passed with the same sources")
    parser.add_argument("--list", action="store_true", help="print the selected suites instead of running them")
    options = parser.parse_args()
    names = [FIRST_TIER] if options.full is None else " ".join(options.full).replace(",", " ").split() or tier_parts
    if unknown := [name for name in names if name not in PARTS and name not in SUITES]:
        parser.error(f"no part or suite is named {unknown[0]!r}; see scripts/test --list")
    options.suites = [suite for part in PARTS for suite in SUITES.values() if suite.part == part and {suite.name, part} & set(names)]
    return options


def main() -> None:
    options = parse_arguments()
    if options.list:
        for suite in options.suites:
            print(f"{suite.part:12}{suite.name:26}{suite.budget_secs:6} s of CPU time")
        return
    if os.geteuid() != 0 or not shutil.which("cargo"):
        sys.exit(".ci/run needs Cargo on PATH, and root to install packages and mount file systems. scripts/test needs no root.")
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    set_variables()
    exit_on_signals()
    with Report() as report:
        pipeline = Pipeline(environment.target_directory() / "ci", source_fingerprint(), report)
        if options.full is None:
            report.note(f"Left out: the {len(TIER_SUITES) - len(options.suites)} suites that .ci/run --full adds")
            if not environment.is_met("docker"):
                report.note("!!! No container engine is available, so the full tier will skip the image and the packages")
        if suites := pipeline.pending(options.suites, resumes=options.full is not None and not options.restart):
            pipeline.run_suites(suites)
    sys.exit(1 if report.failures else 0)


if __name__ == "__main__":
    main()
