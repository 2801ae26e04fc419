"""Checks a binary as a user runs it: a session across restarts, and Python with its public downloads."""

import argparse
import contextlib
import json
import re
import tempfile
from pathlib import Path

from tests.harness.pyodide_fixture import PypiWheel, download_from_pypi
from tests.harness.python_runtime import RuntimeServer
from tests.harness.testbed import Node

TEMPLATE_TIMEOUT_SECS = 900
# This package is not in Pyodide's lock file, so it must come from the index.
COWSAY = PypiWheel("cowsay", "6.1", "274b1e6fc1b966d53976333eb90ac94cb07a450a700b455af9fbdf882244b30a")
# A hot function, a suspended generator and a file: compiled code, the heap and the workspace must all be restored.
SESSION_SETUP = """
const fs = require("node:fs");
const sum = (count) => { let total = 0; for (let i = 0; i < count; i++) total += i % 7; return total; };
const counter = (function* () { for (let n = 1; ; n++) yield n; })();
const step = () => {
  fs.appendFileSync("steps", "x");
  return [counter.next().value, fs.readFileSync("steps").length, sum(7e6)];
};
step()
"""


def expect_result(node: Node, language: str, code: str, expected: object) -> None:
    result = json.loads(node.cli("exec", "--url", node.url, "--session=check", f"--language={language}", code))
    assert result == expected, f"{code} returned {result}, not {expected}"


def check_restart(program: Path) -> None:
    with Node(program) as node:
        expect_result(node, "javascript", SESSION_SETUP, [1, 1, 21_000_000])
        node.restart()
        expect_result(node, "javascript", "step()", [2, 2, 21_000_000])
        assert node.stop() == 0, "the node did not shut down cleanly"
        node.restart()
        expect_result(node, "javascript", "step()", [3, 3, 21_000_000])
    print("ok: a session resumes after SIGKILL and after SIGTERM")


def check_python_session(program: Path, mirror: RuntimeServer | None, table: str, setup: str, expression: str, expected: object) -> None:
    node = Node(program, "--python")
    node.timeout_secs = TEMPLATE_TIMEOUT_SECS
    if mirror:
        node.flags.append(f"--npm-registry={mirror.registry_url}")
        table += f'\nwheels-url = "{mirror.wheels_url}"\nindex = "{mirror.index_url}"'
    if table:
        (node.directory / "config.toml").write_text(f"[python]\n{table}\n")
        node.flags.append("--config=config.toml")
    with node:
        outcome = node.wait_until("the Python template", lambda: re.search("Python is ready|cannot set up Python.*", node.log()))
        assert outcome[0] == "Python is ready", outcome[0]
        expect_result(node, "python", f"{setup}\n{expression}", expected)
        node.restart()
        expect_result(node, "python", expression, expected)


def check_python(program: Path, mirror: RuntimeServer | None) -> None:
    check_python_session(program, mirror, "", "import pandas; frame = pandas.DataFrame({'n': [20, 22]})", "int(frame.n.sum())", 42)
    print(f"ok: --python imports pandas from {'loopback' if mirror else 'the public sources'}")
    expression = "cowsay.get_output_string('cow', 'hello').count('hello')"
    check_python_session(program, mirror, f'packages = ["cowsay=={COWSAY.version}"]', "import cowsay", expression, 1)
    print(f"ok: Python imports a package from {'a loopback index' if mirror else 'PyPI'}")


def loopback_mirror() -> RuntimeServer:
    mirror = RuntimeServer()
    with tempfile.TemporaryDirectory() as directory:
        download_from_pypi([COWSAY], Path(directory))
        mirror.files |= {f"/files/{wheel.name}": wheel.read_bytes() for wheel in Path(directory).iterdir()}
    return mirror


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("check", choices=["restart", "python"])
    parser.add_argument("--loopback", action="store_true", help="serve the downloads from loopback, instead of the public sources")
    options = parser.parse_args()
    if options.check == "restart":
        check_restart(options.program.resolve())
    else:
        with loopback_mirror() if options.loopback else contextlib.nullcontext() as mirror:
            check_python(options.program.resolve(), mirror)


if __name__ == "__main__":
    main()
