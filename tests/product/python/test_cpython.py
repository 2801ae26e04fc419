"""Each of CPython's own tests that passes natively passes in a session too, or differs for a listed cause."""

import os
from collections import Counter

from .cpython_causes import CAUSES, cause_of, entry_of
from .cpython_modules import ALL_MODULES, EXCLUDED_TESTS
from .cpython_runners import native_entries, node_entries, packed_library
from .fixtures import IS_SOAK, PythonNode, PythonTest

CI_MODULES = ["test_fileio", "test_locale", "test_strftime", "test_time", "test_asyncio.test_timeouts"]
MODULES = os.environ.get("CPYTHON_MODULES", "").split() or (ALL_MODULES if IS_SOAK else CI_MODULES)
STALL_SECS = 60


def start_node():
    node = PythonNode("--timeout-secs-max=900")
    (node.directory / "exchange").mkdir()
    node.flags.append(f"--mount=library={packed_library()},exchange={node.directory}/exchange:rw")
    return node


def session_entries(node, module, stall_secs=STALL_SECS):
    """Returns the journal entry of each test that passes natively."""
    tests = [test for test, entry in native_entries(module).items() if not entry["problems"] and not EXCLUDED_TESTS.search(test)]
    entries = {}
    # A test that fails half-way can break later ones, so the unexplained ones run again without it.
    for _ in range(2):
        if tests:
            journal = node_entries(node, module, tests, stall_secs)
            entries |= {test: entry_of(test, journal) for test in tests}
        tests = [test for test in tests if entries[test]["problems"] and not cause_of(test, entries[test])]
    return entries


class CPythonTests(PythonTest):
    def test_outcomes_equal_those_of_native_cpython(self):
        node = self.enterContext(start_node())
        kinds, causes = Counter(), Counter()
        for module in MODULES:
            with self.subTest(module):
                unexplained = []
                for test, entry in session_entries(node, module).items():
                    if not entry["problems"]:
                        kinds["agree"] += 1
                    elif cause := cause_of(test, entry):
                        kinds[cause["kind"]] += 1
                        causes[cause["name"]] += 1
                    else:
                        kinds["unexplained"] += 1
                        unexplained.append(f"{test}: {entry}")
                if unexplained:
                    self.fail("fix these differences, or add their cause to cpython_causes.toml:\n" + "\n".join(unexplained))
        print(f"{len(MODULES)} modules, {kinds.total()} tests: {dict(kinds)}")
        print(*(f"{count:6} {name}" for name, count in causes.items()), sep="\n")
        self.assertGreater(kinds["agree"], 0)
        if MODULES == ALL_MODULES:
            self.assertEqual({cause["name"] for cause in CAUSES} - set(causes), set(), "these causes no longer apply")
