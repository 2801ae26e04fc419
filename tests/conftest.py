"""Filters, ordering, cleanup and failure reports for all suites."""

import unittest
from collections.abc import Generator, Iterator
from fnmatch import fnmatchcase

import pytest

from tests.harness.selection import selected_paths
from tests.harness.testbed import recent_logs


def pytest_addoption(parser: pytest.Parser) -> None:
    # Unlike -k, this option can be repeated, and does not match the names of directories.
    description = "run the tests whose MODULE.CLASS.FUNCTION contains TEXT, or matches it if it has a `*`"
    parser.addoption("--match", action="append", default=[], metavar="TEXT", help=description)


def matches(item: pytest.Item, text: str) -> bool:
    name = ".".join([item.path.stem, *item.nodeid.split("::")[1:]])
    return fnmatchcase(name, text if "*" in text else f"*{text}*")


def in_unittest_order(items: list[pytest.Item]) -> list[pytest.Item]:
    """Sorts each module's classes by name. Tests that share a cluster rely on this order to run destructive ones last."""
    modules = list(dict.fromkeys(item.path for item in items))
    return sorted(items, key=lambda item: (modules.index(item.path), item.nodeid.split("::")[1:-1]))


def pytest_collection_modifyitems(session: pytest.Session, config: pytest.Config, items: list[pytest.Item]) -> None:
    # pytest itself fails only if all paths are empty.
    for path in selected_paths(config):
        if not session.testsfailed and not any(item.path.is_relative_to(path) for item in items):
            raise pytest.UsageError(f"{path} has no tests")
    filters = config.getoption("match") or ["*"]
    selected = [item for item in items if any(matches(item, text) for text in filters)]
    config.hook.pytest_deselected(items=[item for item in items if item not in selected])
    items[:] = in_unittest_order(selected)


@pytest.fixture(scope="module", autouse=True)
def module_cleanups() -> Iterator[None]:
    """pytest does not run the functions that `unittest.addModuleCleanup` registers."""
    yield
    unittest.case.doModuleCleanups()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and (logs := recent_logs()):
        report.sections.append(("Server logs", logs))
    return report
