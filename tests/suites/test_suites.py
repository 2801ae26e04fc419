"""The checks find planted omissions, and the entry point rejects bad input."""

import os
import signal
import subprocess
import sys
import unittest
from dataclasses import replace
from pathlib import PurePath

import check
import guarantees
import rust_sources
from catalog import ROOT, SUITES


def entry_point(*arguments, **variables):
    return subprocess.run([ROOT / "scripts/test", *arguments], env=os.environ | variables, capture_output=True, text=True, check=False)


class Checks(unittest.TestCase):
    def test_an_unlisted_suite_is_found(self):
        for file in (
            "tests/new/anything.py",
            "tests/single.py",
            "tests/node/new/run",
            "tests/mcp/test_new.py",
            "tests/product/terminal/a.test.mjs",
            "tests/product/new/anything.py",
            "tests/faults/single.py",
            "tests/interop/counterparts/test_new.py",
            "tests/interop/models/new/__main__.py",
        ):
            [problem] = check.catalog_problems([*check.repository_test_files(), file])
            self.assertIn(file, problem)

    def test_a_long_suite_puts_no_test_into_a_tier(self):
        file = "tests/faults/partitions"
        self.assertTrue(SUITES["long-partitions"].runs(file))
        self.assertEqual([suite.name for suite in check.suites_of(file)], ["partitions"])

    def test_a_suite_needs_a_tier_and_a_budget(self):
        for change, message in (
            ({"part": ""}, "in neither tier"),
            ({"part": "nightly"}, "in neither tier"),
            ({"budget_secs": 0}, "has no budget"),
            ({"schedule": "during-build"}, "needs a `schedule`"),
            ({"part": "first", "budget_secs": 100_000}, "move tests to the full tier"),
        ):
            [problem] = check.tier_problems([replace(SUITES["terminal"], **change)])
            self.assertIn(message, problem)

    def test_a_rust_test_in_neither_tier_is_found(self):
        def problems(file, text):
            root = PurePath("src/lib.rs")
            return list(rust_sources.problems({root: "mod used;\n// mod unused;", PurePath(file): text}, [root]))

        self.assertEqual(problems("src/used.rs", "#[test]\n/// ```text\n/// ```"), [])
        for file, text in (
            ("src/unused.rs", "#[test]"),
            ("src/main.rs", "#[tokio::test]"),
            ("src/used.rs", "#[test]\n#[ignore]"),
            ("src/used.rs", '#[test]\n#[ignore = "tests/absent runs it"]'),
            ("src/used.rs", "#[test]\n#[cfg_attr(debug_assertions, ignore)]"),
            ("src/used/mod.rs", "/// ```\n/// ```"),
        ):
            [problem] = problems(file, text)
            self.assertIn(file, problem)

    def test_a_guarantee_needs_an_existing_test(self):
        def problems(cell):
            return list(guarantees.problems(f"| **It holds.** | With `--flag` | {cell} |", {"module::holds"}))

        this_file = "tests/suites/test_suites.py"
        self.assertEqual(problems(f"`module::holds`, `{this_file}::test_a_guarantee_needs_an_existing_test`"), [])
        not_a_test = "`tests/interop/models/llama.py::main`"
        for cell in "", "holds", "`holds`", "`module::holds`, `module::gone`", f"`{this_file}::test_gone`", not_a_test:
            self.assertEqual(len(problems(cell)), 1, cell)
        self.assertEqual(len(problems("`tests/product/console/test_pages.py::test_home`")), 1, "a test of the full tier")
        self.assertTrue(list(guarantees.problems("# Guarantees", set())))


class EntryPoint(unittest.TestCase):
    def test_lists_every_suite(self):
        listed = [line.split()[0] for line in entry_point("--list").stdout.splitlines() if line.startswith("  ")]
        self.assertCountEqual(listed, SUITES)

    def test_rejects_bad_arguments(self):
        for arguments, message in {
            "--suite": "expected one argument",
            "--bogus": "--bogus",
            "--all --rest": "not allowed",
            "--list sessions": "--list",
            "--suite consol": "did you mean console",
            "--suite projects agents": "takes no filter",
            "--suite formats -- 4": "takes no arguments",
            "--suite console --quick": "--quick",
        }.items():
            ended = entry_point(*arguments.split())
            self.assertEqual(ended.returncode, 2, arguments)
            self.assertIn(message, ended.stderr)

    def test_names_a_missing_binary_and_continues(self):
        ended = entry_point("--suite", "projects,client-tools", PROGRAM="absent")
        self.assertEqual(ended.returncode, 1)
        self.assertIn("PROGRAM=absent is not an executable", ended.stderr)
        self.assertIn("Failed suites: projects, client-tools", ended.stdout)

    def test_fails_with_its_suite(self):
        ended = entry_point("--suite", "projects", PROGRAM="/bin/false")
        self.assertEqual(ended.returncode, 1)
        self.assertIn("Suite projects FAILED", ended.stdout)

    def test_a_stopped_suite_cleans_up_before_the_runner_exits(self):
        # $PPID is the runner, which this test reaps as soon as it exits.
        command = "trap 'sleep 0.3; kill -0 $PPID && echo cleaned; exit' TERM; echo ready; while :; do sleep 0.1; done"
        script = (
            f"import runpy, catalog; catalog.SUITES['stopped'] = catalog.Suite('stopped', '', {command!r}, binaries=());"
            "runpy.run_module('runner', run_name='__main__')"
        )
        arguments = [sys.executable, "-c", script, "--suite", "stopped"]
        with subprocess.Popen(arguments, cwd=ROOT / "tests/suites", stdout=subprocess.PIPE, text=True, start_new_session=True) as runner:
            self.assertEqual(runner.stdout.readline(), "ready\n")
            os.killpg(runner.pid, signal.SIGTERM)
            status = runner.wait()
            self.assertEqual(runner.stdout.read(), "cleaned\n")
            self.assertEqual(status, 143)


class Steps(unittest.TestCase):
    def test_an_interrupted_run_is_reported_as_failed(self):
        for name in "HUP", "INT", "TERM":
            command = ["env", "--default-signal", "bash", "-ec", f"source .ci/steps.sh; step first true; kill -{name} $$; step second true"]
            ended = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
            self.assertNotEqual(ended.returncode, 0, name)
            self.assertIn("FAILED after", ended.stdout)
            self.assertNotIn("all passed", ended.stdout)
