"""`scripts/advisories --v8`, with a `cargo` that reports each possible newest release."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.testbed import ROOT

MAJOR = int(re.search(r'^v8 = "=(\d+)', (ROOT / "worker/Cargo.toml").read_text(), re.M)[1])


class V8AgeTests(unittest.TestCase):
    def check(self, newest):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        cargo = Path(directory, "cargo")
        cargo.write_text(f'#!/bin/sh\n[ "$1" = info ] || exec "{shutil.which("cargo")}" "$@"\necho "version: {newest}"\n')
        cargo.chmod(0o755)
        environment = os.environ | {"PATH": f"{directory}:{os.environ['PATH']}"}
        return subprocess.run([ROOT / "scripts/advisories", "--v8"], env=environment, capture_output=True, text=True)

    def test_two_releases_behind_passes(self):
        for newest in (f"{MAJOR}.0.0", f"{MAJOR}.99.0", f"{MAJOR + 2}.9.0"):
            self.assertEqual(self.check(newest).returncode, 0, newest)

    def test_three_releases_behind_or_no_answer_fails(self):
        for newest, error in (
            (f"{MAJOR + 3}.0.0", "more than 2 major releases behind"),
            (f"{MAJOR}.0.0 (latest {MAJOR + 3}.0.0)", "more than 2 major releases behind"),
            ("", "cannot compare"),
        ):
            done = self.check(newest)
            self.assertEqual(done.returncode, 1, newest)
            self.assertIn(error, done.stderr)
