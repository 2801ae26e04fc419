"""`scripts/advisories --time-zones`, with a `pip` that reports each possible newest release."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.testbed import ROOT


class TimeZoneAgeTests(unittest.TestCase):
    def check(self, answer):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        Path(directory, "pip.py").write_text(f"print({answer!r})")
        environment = os.environ | {"PYTHONPATH": directory}
        return subprocess.run([ROOT / "scripts/advisories", "--time-zones"], env=environment, capture_output=True, text=True)

    def test_a_current_database_passes(self):
        done = self.check("tzdata (2026.6)")
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_a_newer_release_or_no_answer_fails(self):
        for answer, error in ("tzdata (2099.2)", "get 2099b with"), ("", "cannot compare"):
            done = self.check(answer)
            self.assertEqual(done.returncode, 1, answer)
            self.assertIn(error, done.stderr)
