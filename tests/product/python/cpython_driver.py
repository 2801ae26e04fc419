"""Runs one module of CPython's tests. Both sides of test_cpython.py execute this file."""

import importlib
import io
import json
import os
import pickle
import random
import re
import sys
import unittest
from time import monotonic

# Only the native side has these optional modules, so both do without them.
HIDDEN_MODULES = ("_testcapi", "_testinternalcapi", "_testlimitedcapi", "_testbuffer", "_testclinic", "numpy")
# The tests of the Python versions of C modules, which scripts never get.
FALLBACK_TESTS = re.compile(r"_Pure\.|\.test_decimal\.Py|\.test_io\.Py|\.test_pickle\.(Py|InMemory)|\.test_zoneinfo\.[^C]\w*\.\w+$")
# The reasons of tests that skip themselves by the platform's name, and can run anyway.
IGNORED_SKIPS = re.compile(r"IEE 754|Linux specific|requires a shell")
MESSAGE_CHARS_MAX = 400
FLUSH_SECS = 1


def describe(error):
    """The messages of an exception and of its causes."""
    messages = []
    while error is not None and len(messages) < 4:
        messages.append(f"{type(error).__name__}: {error}"[:MESSAGE_CHARS_MAX])
        error = error.exceptions[0] if isinstance(error, BaseExceptionGroup) else error.__cause__ or error.__context__
    return " <- ".join(messages)


class Journal(unittest.TestResult):
    """Appends the outcomes to a file. If `is_careful`, it records each start too, which shows the test that crashes or stalls."""

    def __init__(self, path, is_careful):
        super().__init__()
        self.path = path
        self.is_careful = is_careful
        self.lines = []
        self.flush_time = monotonic()
        runs = sys.modules.get("_mcp_v8.runs")
        self.run_warnings = runs.current.warnings if runs else []
        self.problems = []

    def write(self, test, **fields):
        self.lines.append(f"{json.dumps({'test': test, **fields})}\n")
        if self.is_careful or test == "end" or monotonic() - self.flush_time > FLUSH_SECS:
            # Tests close descriptors and replace `open`, so the file does not stay open.
            with io.FileIO(self.path, "a") as file:
                file.write("".join(self.lines).encode())
            self.lines.clear()
            self.flush_time = monotonic()

    def startTest(self, test):
        random.seed(0)
        self.run_warnings.clear()
        if self.is_careful:
            self.write(test.id(), problems=["unfinished"])
        self.start_secs = monotonic()

    def stopTest(self, test):
        secs = round(monotonic() - self.start_secs, 2)
        self.write(test.id(), problems=list(dict.fromkeys(self.problems))[:20], warnings=self.run_warnings, secs=secs)
        self.problems = []

    def note(self, test, problem):
        if isinstance(test, unittest.TestCase):
            self.problems.append(problem)
        else:
            # The set-up of a class or module has failed.
            self.write(test.id(), problems=[problem])

    def addError(self, test, err):
        self.note(test, describe(err[1]))

    addFailure = addError

    def addSubTest(self, test, subtest, err):
        if err is not None:
            self.addError(test, err)

    def addSkip(self, test, reason):
        self.note(test, f"skipped: {reason}")

    def addUnexpectedSuccess(self, test):
        self.note(test, "unexpected success")


def flatten(suite):
    for test in suite:
        yield from flatten(test) if isinstance(test, unittest.TestSuite) else [test]


def claim_full_platform():
    """Many tests skip themselves on Emscripten because they would fail there. Those failures are what we look for."""
    support = importlib.import_module("test.support")
    vars(support).update(is_emscripten=False, is_wasm32=False, has_fork_support=True, has_subprocess_support=True, has_socket_support=True)
    # As in CPython's runner, tests that need the network or much CPU time are skipped.
    support.use_resources = {}
    importlib.import_module("test.support.threading_helper").can_start_thread = True
    # These would import `resource`.
    vars(support).update(skip_if_unlimited_stack_size=lambda test: test, _has_huge_c_stack=lambda _depth: False)
    skip = unittest.case.skip
    unittest.case.skip = lambda reason: (lambda test: test) if IGNORED_SKIPS.search(str(reason)) else skip(reason)
    # The tests of thread pools refer to this class.
    futures = importlib.import_module("concurrent.futures")
    if not hasattr(futures, "InterpreterPoolExecutor"):
        futures.InterpreterPoolExecutor = None


def use_only_c_zoneinfo():
    """Pyodide lacks the Python version."""
    zoneinfo = importlib.import_module("zoneinfo")
    importlib.import_module("test.test_zoneinfo._support").get_modules = lambda: (zoneinfo, zoneinfo)


def unpack(archive, directory):
    with open(archive, "rb") as file:
        files = pickle.loads(file.read())
    for name, content in files.items():
        os.makedirs(os.path.dirname(f"{directory}/{name}"), exist_ok=True)
        with io.FileIO(f"{directory}/{name}", "w") as file:
            file.write(content)
    return directory


def run_module(library, exchange):
    """Runs the tests that plan.json in the directory `exchange` selects, and reports to journal.jsonl there."""
    with open(f"{exchange}/plan.json") as file:
        plan = json.load(file)
    wanted, done = set(plan["wanted"] or ()), set(plan["done"])
    sys.path.insert(0, library)  # noqa: TID251 (this code runs inside Pyodide)
    sys.path.append(f"{library}/extras")  # noqa: TID251
    sys.modules.update(dict.fromkeys(HIDDEN_MODULES))
    os.makedirs("/tmp/tests", exist_ok=True)
    os.chdir("/tmp/tests")
    journal = Journal(f"{exchange}/journal.jsonl", plan["is_careful"])
    sys.stdout = sys.stderr = io.TextIOWrapper(io.BytesIO(), encoding="utf-8", errors="backslashreplace")
    claim_full_platform()
    if plan["module"] == "test_zoneinfo":
        use_only_c_zoneinfo()
    name = f"test.{plan['module']}"
    loader = unittest.TestLoader()
    try:
        tests = list(flatten(loader.loadTestsFromModule(importlib.import_module(name))))
    except Exception as error:
        tests = []
        journal.write(f"import ({name})", problems=[describe(error)])
    for failure in loader.errors:
        lines = failure.strip().splitlines()
        journal.write(f"import ({lines[0].rpartition(' ')[2]})", problems=[lines[-1]])
    wanted = wanted or {test.id() for test in tests if not FALLBACK_TESTS.search(test.id())}
    unittest.TestSuite(test for test in tests if test.id() in wanted and test.id() not in done).run(journal)
    journal.write("end")
