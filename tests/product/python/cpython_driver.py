"""Runs one module of CPython's tests. Both sides of test_cpython.py execute this file."""

import importlib
import io
import json
import os
import random
import sys
import unittest
import zipfile


class Outcomes(unittest.TestResult):
    def __init__(self):
        super().__init__()
        self.started = []

    def startTest(self, test):
        super().startTest(test)
        random.seed(0)
        self.started.append(test.id())
        os.write(1, f"started {test.id()}\n".encode())


def flatten(suite):
    for test in suite:
        yield from flatten(test) if isinstance(test, unittest.TestSuite) else [test]


def run_module(name, excluded):
    """Writes each test's outcome, and the tracebacks of failures, to outcomes.json."""
    os.chdir("/workspace")
    with zipfile.ZipFile("tests.zip") as archive:
        archive.extractall("/library")
    sys.path.insert(0, "/library")  # noqa: TID251 (this code runs inside Pyodide)
    # As in CPython's runner, tests that need the network or much CPU time are skipped.
    importlib.import_module("test.support").use_resources = {}
    result = Outcomes()
    streams = sys.stdout, sys.stderr
    sys.stdout = sys.stderr = io.TextIOWrapper(io.BytesIO(), encoding="utf-8", errors="backslashreplace")
    try:
        suite = unittest.defaultTestLoader.loadTestsFromModule(importlib.import_module(f"test.{name}"))
        unittest.TestSuite(test for test in flatten(suite) if test.id() not in excluded).run(result)
    finally:
        sys.stdout, sys.stderr = streams
    outcomes = dict.fromkeys(result.started, "passed")
    details = {}
    for outcome, entries in (
        ("skipped", result.skipped),
        ("expected failure", result.expectedFailures),
        ("unexpected success", [(test, "") for test in result.unexpectedSuccesses]),
        ("failed", result.failures),
        ("error", result.errors),
    ):
        for test, detail in entries:
            # A subtest counts towards its test, because its description may contain addresses.
            identifier = (test.test_case if isinstance(test, unittest.case._SubTest) else test).id()
            outcomes[identifier] = outcome
            details[identifier] = detail[-700:]
    with open("/workspace/outcomes.json", "w") as file:
        json.dump({"outcomes": outcomes, "details": details, "excluded": excluded}, file)
