"""pytest runs unittest classes as unittest does, fails if it selects nothing, and never runs a suite without its isolation."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from catalog import ROOT

TESTS = """
import unittest
class Second(unittest.TestCase):
    def test_b(self): print("<Second.b>")
class First(unittest.TestCase):
    def test_b(self): print("<First.b>")
    def test_a(self):
        print("<First.a>")
        unittest.addModuleCleanup(print, "<cleanup>")
"""


def run_pytest(*arguments: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "pytest", "--config-file=tests/pyproject.toml", *arguments]
    return subprocess.run(command, cwd=ROOT, env=os.environ | variables, capture_output=True, text=True, check=False)


@pytest.fixture
def suite(tmp_path: Path) -> Path:
    (tmp_path / "conftest.py").write_text("from tests.conftest import *")
    (tmp_path / "test_sample.py").write_text(TESTS)
    (tmp_path / "empty").mkdir()
    return tmp_path


def test_filters_select_their_union_in_the_order_of_unittest(suite: Path) -> None:
    ended = run_pytest(suite, f"--rootdir={suite}", "--match=Second", "--match=test_sample.First.test_a")
    assert (ended.returncode, re.findall(r"<(\S+)>", ended.stdout)) == (0, ["First.a", "Second.b", "cleanup"])


def test_a_filter_that_selects_nothing_fails(suite: Path) -> None:
    assert run_pytest(suite, f"--rootdir={suite}", f"--match={suite.name}").returncode == pytest.ExitCode.NO_TESTS_COLLECTED


def test_a_path_without_tests_fails(suite: Path) -> None:
    ended = run_pytest(suite / "test_sample.py", suite / "empty", f"--rootdir={suite}")
    assert ended.returncode == pytest.ExitCode.USAGE_ERROR
    assert "empty has no tests" in ended.stderr


def test_an_isolated_suite_refuses_the_isolation_of_another() -> None:
    ended = run_pytest("tests/interop/mcp_clients/sdk/test_waits.py", "-x", PROGRAM="/bin/false", TESTS_ISOLATED_FOR="another")
    assert ended.returncode == pytest.ExitCode.TESTS_FAILED
    assert "isolate themselves" in ended.stdout
