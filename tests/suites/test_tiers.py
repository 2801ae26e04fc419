"""Jobs leave nothing behind, only timeouts are repeated, and the full tier resumes."""

import contextlib
import io
import signal
import subprocess
import sys
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path

import ci
import rust_tests
from catalog import ROOT, SUITES
from ci_report import Report
from jobs import Job, Outcome, run_jobs
from rust_catalog import RustTest

# Each test appends its name to `runs`.
RUST_TESTS = r"""
fn is_first_run() -> bool {
    let name = std::thread::current().name().unwrap().to_owned();
    let runs = std::fs::read_to_string("runs").unwrap_or_default();
    std::fs::write("runs", format!("{runs}{name}\n")).unwrap();
    runs.is_empty()
}
#[test] fn slow_once() { assert!(!is_first_run(), "TIMEOUT waiting for a leader"); }
#[test] fn slow_always() { is_first_run(); panic!("TIMEOUT waiting for a leader"); }
#[test] fn wrong_once() { println!("the node's log"); assert!(!is_first_run(), "paid twice"); }
#[test] fn crashes_once() { if is_first_run() { std::process::exit(3); } }
#[test] fn wrong_then_slow() {
    is_first_run();
    let _ = std::thread::spawn(|| panic!("paid twice")).join();
    panic!("TIMEOUT waiting for a payment");
}
#[test] fn skips() { is_first_run(); eprintln!("\nSKIPPED a::skips: it needs root"); }
"""


class TierTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.output = self.enterContext(contextlib.redirect_stdout(io.StringIO()))

    def job(self, script, name="job", timeout_secs=300):
        return Job(name, ["bash", "-c", script], self.directory, self.directory / f"{name}.log", timeout_secs)


class Jobs(TierTest):
    def test_an_orphan_is_measured_and_killed(self):
        code = "import os, time\nwhile time.process_time() < 0.3: pass\nprint(os.getpid(), flush=True)\ntime.sleep(600)"
        [result] = run_jobs([self.job(f"setsid --fork {sys.executable} -c '{code}' | head -n 1")], 1)
        self.assertEqual(result.outcome, Outcome.PASSED)
        self.assertGreater(result.cpu_secs, 0.25)
        self.assertFalse(Path("/proc", result.output.strip()).exists())

    def test_outcomes(self):
        jobs = [
            self.job("exit 2", "exits"),
            self.job("kill -9 $$", "dies"),
            replace(self.job("", "absent"), command=["./absent"]),
            self.job("sleep 600", "hangs", 0.1),
        ]
        outcomes = {result.job.name: result.outcome.name for result in run_jobs(jobs, 2)}
        self.assertEqual(outcomes, {"exits": "FAILED", "dies": "FAILED", "absent": "FAILED", "hangs": "TIMED_OUT"})

    def test_a_signal_stops_the_jobs_and_fails_the_run(self):
        code = """
import os, sys, pathlib, ci
ci.exit_on_signals()
with ci.Report() as report:
    pipeline = ci.Pipeline(pathlib.Path(sys.argv[1]), "sources", report)
    pipeline.run([pipeline.step("step", f"trap 'echo cleaned' EXIT; kill -{sys.argv[2]} {os.getpid()}; sleep 600")])
"""
        for number in signal.SIGHUP, signal.SIGINT, signal.SIGTERM:
            command = [sys.executable, "-c", code, self.directory, str(number.value)]
            ended = subprocess.run(command, cwd=Path(__file__).parent, capture_output=True, text=True, check=False)
            self.assertEqual(ended.returncode, 128 + number, ended.stderr)
            self.assertRegex(ended.stdout, "FAILED after .*: interrupted")
            self.assertIn("cleaned", (self.directory / "logs/step.log").read_text())


class Repetition(TierTest):
    def test_only_a_timeout_is_repeated(self):
        executable = self.directory / "tests"
        subprocess.run(["rustc", "--test", "-o", executable, "-"], input=RUST_TESTS, text=True, check=True)
        for name, passes, runs, text in (
            ("slow_once", True, 2, "!!! REPEATED alone after a timeout: sample:slow_once"),
            ("slow_always", False, 2, "Failed: sample:slow_always"),
            ("wrong_once", False, 1, "the node's log"),
            ("crashes_once", False, 1, "Failed: sample:crashes_once"),
            ("wrong_then_slow", False, 1, "Failed: sample:wrong_then_slow"),
            ("skips", True, 1, "Skipped because it needs root\n    skips\n0 passed, 0 failed, 1 skipped"),
        ):
            with self.subTest(name):
                (self.directory / "runs").write_text("")
                test = RustTest("sample", name, executable, self.directory)
                self.assertEqual(rust_tests.run_tests([test], 2, self.directory), passes)
                self.assertEqual((self.directory / "runs").read_text().split(), [name] * runs)
                self.assertIn(text, self.output.getvalue())


class FullTier(TierTest):
    def test_resumes_only_with_the_same_sources(self):
        def pending(fingerprint, *, resumes):
            suites = [SUITES[name] for name in ("agents", "projects", "terminal")]
            return {suite.name for suite in ci.Pipeline(self.directory, fingerprint, Report()).pending(suites, resumes=resumes)}

        ci.Pipeline(self.directory, "old", Report()).run([self.job("false", "projects"), self.job("true", "agents")])
        self.assertEqual(pending("old", resumes=True), {"projects", "terminal"})
        self.assertIn("agents", pending("new", resumes=True))
        self.assertIn("agents", pending("old", resumes=False))
        self.assertIn("agents", pending("old", resumes=True), "a restart forgets the earlier result")

    def test_any_edit_changes_the_fingerprint(self):
        edits = "git init -q", "echo a >file", "git add file; echo b >file", "chmod +x file", "mv file other"
        fingerprints = set()
        for edit in edits:
            subprocess.run(["bash", "-ec", edit], cwd=self.directory, check=True)
            fingerprints.add(ci.source_fingerprint(self.directory))
        self.assertEqual(len(fingerprints), len(edits))

    def test_a_release_suite_does_not_get_the_debug_binary(self):
        pipeline = ci.Pipeline(self.directory, "sources", Report())
        self.assertEqual(pipeline.suite(SUITES["applies"]).variables["PROGRAM"], "")
        self.assertEqual(pipeline.suite(SUITES["projects"]).variables, {})

    def test_selects_suites(self):
        def listed(*arguments):
            output = subprocess.check_output([ROOT / ".ci/run", "--list", *arguments], text=True, stderr=subprocess.PIPE)
            return {line.split()[1] for line in output.splitlines()}

        self.assertEqual(listed("--full") | listed("--full", "long"), set(SUITES))
        self.assertEqual(listed("--full") & listed("--full", "long"), set())
        self.assertLess({"rust", "guarantees", "formats", "libraries", "manual"}, listed())
        self.assertEqual(listed("--full", "first", "console") - listed(), {"console"})
        with self.assertRaises(subprocess.CalledProcessError):
            listed("--full", "absent")
