"""A filter can name one test program, whose build reuses the dependencies of all tests."""

import argparse
import subprocess
from pathlib import Path

import pytest
import rust_tests
from rust_catalog import FEATURES_PACKAGE, NODE_PACKAGES, ROOT, RustTest, programs


def features(*selection):
    command = ["cargo", "tree", "--locked", "--prefix=none", "--format={p}|{f}", *selection]
    lines = subprocess.check_output(command, cwd=ROOT, text=True).replace(" (*)", "").splitlines()
    return {tuple(line.split("|")) for line in lines if line}


def test_one_package_gets_the_features_of_the_workspace():
    selected = features(FEATURES_PACKAGE)
    packages = {package for package, _ in selected}
    assert len(packages) > 100
    missing = {entry for entry in features(*NODE_PACKAGES) - selected if entry[0] in packages}
    assert not missing, "add the dev-dependency that enables these features to crates/test-features/Cargo.toml"


def test_each_kind_of_program_has_a_selection():
    known = programs()
    assert known["crates/sessions"] == ["--package=mcp-v8-sessions", "--lib"]
    assert known["tests/it"] == ["--package=mcp-v8", "--test=it"]
    assert known["bench/load"] == ["--package=mcp-v8-load", "--bin=mcp-v8-load"]


def options(text, exact=False):
    return argparse.Namespace(filters=[text], skip=[], exact=exact, quick=False, rest=False, all=False)


@pytest.mark.parametrize(
    ("text", "exact", "is_selected"),
    [
        ("tests/it:", False, True),
        ("./tests/it/:survives", False, True),
        ("tests/it:sessions::survives", True, True),
        ("sessions::survives", True, True),
        ("it:sessions", False, False),
        ("tests/it:survives", True, False),
        ("cluster/tests/it:survives", False, False),
    ],
)
def test_a_filter_names_a_program(text, exact, is_selected):
    test = RustTest("tests/it", "sessions::survives", Path(), Path())
    assert rust_tests.is_selected(test, options(text, exact)) == is_selected


def test_an_unknown_program_is_refused_before_the_build():
    with pytest.raises(SystemExit, match=r"(?s)no test program 'crates/session'.*crates/sessions"):
        rust_tests.build_selected(options("crates/session:warm"))
