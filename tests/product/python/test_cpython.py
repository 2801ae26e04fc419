"""Each of CPython's own tests has the same outcome in a session as in Pyodide on Node.js."""

import hashlib
import io
import json
import os
import re
import zipfile
from collections import Counter
from pathlib import Path

from tests.harness.python_runtime import cached_directory, runtime_directory
from tests.harness.testbed import Process, wait_until

from .fixtures import IS_SOAK, PythonNode, PythonTest
from .references import cpython_tests, native_programs

HERE = Path(__file__).parent
REFERENCE_SCRIPT = HERE / "pyodide_reference.mjs"
TEST_CPU_SECS_MAX = 10
EXCLUDED_MAX = 8
LANGUAGE = ["generators", "coroutines", "grammar", "patma", "except_star", "scope", "dict", "float", "weakset", "contextlib"]
LIBRARY = ["json", "re", "struct", "fractions", "collections", "dataclasses", "enum", "functools", "heapq", "strptime"]
# These use what the glue replaces: files, clocks, random numbers and imports.
SYSTEM = ["csv", "fileio", "glob", "tempfile", "shutil", "posixpath", "gzip", "time", "random", "pkg"]
DEFAULT_MODULES = LANGUAGE + LIBRARY + SYSTEM if IS_SOAK else ["generators", "fileio"]
MODULES = os.environ.get("CPYTHON_MODULES", "").split() or DEFAULT_MODULES
# What the modules import or read.
SUPPORT = ("__init__", "support", "typinganndata", "mathdata", "mapping_tests", "re_tests", "test_genericpath")
# The outcomes that differ from those in Node.js by design.
KNOWN_DIFFERENCES = {
    # A session's file system does not enforce modes, so these tests skip themselves, as they do for root.
    "test.test_tempfile.TestMkdtemp.test_read_only_directory": "skipped",
    "test.test_tempfile.TestMkstempInner.test_read_only_directory": "skipped",
    "test.test_shutil.TestRmTree.test_both_onerror_and_onexc": "skipped",
    "test.test_shutil.TestRmTree.test_on_error": "skipped",
    "test.test_shutil.TestRmTree.test_on_exc": "skipped",
    "test.test_shutil.TestRmTree.test_rmtree_deleted_race_condition": "skipped",
    # Pyodide's own time.sleep accepts negative durations.
    "test.test_time.TimeTestCase.test_sleep_exceptions": "passed",
}


def archive_of(module):
    tests = cpython_tests()
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for file in sorted(tests.rglob("*")):
            path = file.relative_to(tests)
            if path.parts[0].removesuffix(".py") in (module, *SUPPORT) and file.is_file() and file.suffix != ".pyc":
                archive.writestr(zipfile.ZipInfo(f"test/{path}"), file.read_bytes())
    return content.getvalue()


def code_for(module, excluded):
    return f"{(HERE / 'cpython_driver.py').read_text()}\nrun_module({module!r}, {excluded!r})"


def cpu_secs(pid):
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11]) / os.sysconf("SC_CLK_TCK")


def run_in_node(directory, code):
    """Returns the test that crashed or stalled Pyodide, if any."""
    (directory / "main.py").write_text(code)
    # Sessions have UTC, and a stack of 8 MiB.
    flags = ["--stack-size=7800", "--wasm-stack-switching-stack-size=8192", REFERENCE_SCRIPT, runtime_directory()]
    with Process(native_programs() / "node", *flags, directory=directory, environment={"TZ": "UTC"}) as node:
        first_seen = {}

        def current_test():
            return [None, *re.findall(r"^started (.*)", node.log(), re.M)][-1]

        def has_ended_or_stalled():
            if not node.is_running():
                return True
            test, now = current_test(), cpu_secs(node.process.pid)
            return test and now - first_seen.setdefault(test, now) > TEST_CPU_SECS_MAX

        wait_until("the tests in Node.js", has_ended_or_stalled, timeout_secs=900, interval_secs=0.5)
        if node.process.returncode == 0:
            return None
        assert current_test(), "no test started in Node.js"
        return current_test()


def reference_report(module, archive):
    """Excludes the tests that have no outcome in Node.js, such as those of a crash that a later CPython has fixed."""

    def run(directory):
        (directory / "tests.zip").write_bytes(archive)
        excluded = []
        while test := run_in_node(directory, code_for(module, excluded)):
            excluded.append(test)
            assert len(excluded) <= EXCLUDED_MAX, f"too many tests crash or stall in Node.js: {excluded}"

    key = hashlib.sha256(archive + code_for(module, []).encode() + REFERENCE_SCRIPT.read_bytes()).hexdigest()[:16]
    return json.loads((cached_directory(f"outcomes/{module}-{key}", run) / "outcomes.json").read_text())


def report_from(node, module, archive, excluded):
    (node.directory / "archives" / module).write_bytes(archive)
    copy = f"import shutil; shutil.copyfile('/mnt/archives/{module}', 'tests.zip')"
    code = f"{copy}\n{code_for(module, excluded)}\nopen('/workspace/outcomes.json').read()"
    # test_random changes 530 MiB of memory, which is more than a session may commit.
    target = {} if module == "test_random" else {"session": module}
    return json.loads(node.client.result(code, timeout_ms=300_000, **target))


class CPythonTests(PythonTest):
    def test_outcomes_equal_those_of_pyodide_in_node(self):
        node = PythonNode()
        (node.directory / "archives").mkdir()
        node.flags.append(f"--mount=archives={node.directory}/archives")
        self.enterContext(node)
        totals = Counter()
        for module in (f"test_{name}" for name in MODULES):
            with self.subTest(module):
                archive = archive_of(module)
                reference = reference_report(module, archive)
                report = report_from(node, module, archive, reference["excluded"])
                expected = {test: KNOWN_DIFFERENCES.get(test, outcome) for test, outcome in reference["outcomes"].items()}
                actual = report["outcomes"]
                counts = Counter(actual.values())
                totals += counts
                print(f"{module}: {dict(counts)}, excluded: {reference['excluded']}", flush=True)
                details = reference["details"] | report["details"]
                differences = [
                    f"{test}: {actual.get(test)}, expected {expected.get(test)}\n{details.get(test, '')}"
                    for test in sorted(expected | actual)
                    if expected.get(test) != actual.get(test)
                ]
                if differences:
                    self.fail("\n".join(differences))
                self.assertGreater(counts["passed"], counts["failed"] + counts["error"], "the module is broken on both sides")
        print(f"{len(MODULES)} modules, {totals.total()} tests: {dict(totals)}", flush=True)
