"""Finds the cause, in cpython_causes.toml, of each test that passes natively but not in a session."""

import re
import tomllib
from pathlib import Path

CAUSES = tomllib.loads(Path(__file__).with_name("cpython_causes.toml").read_text())["cause"]
# A test's name alone would also match a silent difference.
EVIDENCE = {"error": "errors", "warning": "warnings", "internal": "errors"}
assert all(EVIDENCE[cause["kind"]] in cause for cause in CAUSES), "each cause must name the error or warning that shows it"


def entry_of(test, entries):
    """A test that did not start has the problem of its class or module."""
    if test in entries:
        return entries[test]
    for name, entry in entries.items():
        if (scope := re.fullmatch(r"(?:import|setUpModule|setUpClass) \((.*)\)", name)) and test.startswith(f"{scope[1]}."):
            return entry
    return {"problems": ["not defined"]}


def matches(cause, test, entry):
    """Later problems of a test, such as a failed clean-up, follow from its first."""
    texts = {"tests": [test], "errors": entry["problems"][:1], "warnings": entry.get("warnings", [])}
    return all(any(re.search(pattern, text) for pattern in cause[key] for text in texts[key]) for key in texts if key in cause)


def cause_of(test, entry):
    return next((cause for cause in CAUSES if matches(cause, test, entry)), None)
