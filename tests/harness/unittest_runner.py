"""Runs a directory of unittest tests. Prints the duration of each test, and the servers' logs with each failure."""

import sys
import time
import unittest
from pathlib import Path

from testbed import recent_logs


class Result(unittest.TextTestResult):
    def startTest(self, test: unittest.TestCase) -> None:
        super().startTest(test)
        self.started = time.monotonic()

    def addSuccess(self, test: unittest.TestCase) -> None:
        self.stream.write(f"{time.monotonic() - self.started:.1f} s ")
        super().addSuccess(test)

    def stopTest(self, test: unittest.TestCase) -> None:
        super().stopTest(test)
        # The id of a subtest is the test's id, followed by a space and a description.
        if any(failed.id().split()[0] == test.id() for failed, _ in self.failures + self.errors):
            self.stream.write(recent_logs())


class Runner(unittest.TextTestRunner):
    def _makeResult(self) -> Result:
        return Result(self.stream, self.descriptions, self.verbosity)


def run_tests(directory: Path, arguments: list[str]) -> None:
    """Runs the files `test_*.py` with unittest's arguments, such as `-k PATTERN`, and exits. Selecting no test is a failure."""
    argv = [sys.argv[0], "discover", "--verbose", "--start-directory", str(directory), *arguments]
    result = unittest.main(module=None, argv=argv, testRunner=Runner, exit=False).result
    if not result.testsRun:
        sys.exit("no test matches the filters")
    sys.exit(0 if result.wasSuccessful() else 1)
