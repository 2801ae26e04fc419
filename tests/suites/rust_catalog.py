"""Builds and lists the Rust tests, and assigns them to tiers with rust_tiers.txt.

Plain `scripts/test` imports this module, so it must run on Python 3.10, which has no TOML parser.
"""

import json
import os
import platform
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from fnmatch import fnmatchcase
from itertools import takewhile
from pathlib import Path
from typing import Any

CargoMessage = dict[str, Any]

ROOT = Path(__file__).resolve().parents[2]
RULES_FILE = Path(__file__).with_name("rust_tiers.txt")
# Its Cargo.toml explains why a build of one package selects this one too.
FEATURES_PACKAGE = "--package=mcp-v8-test-features"
NODE_PACKAGES = ("--workspace", "--exclude=worker")


@dataclass(frozen=True)
class Rule:
    # `first`, `full` or `alone`.
    action: str
    pattern: str


def parse_rules(text: str) -> list[Rule]:
    rules = []
    for number, line in enumerate(text.splitlines(), 1):
        match line.partition("#")[0].split():
            case []:
                pass
            case ["first" | "full" | "alone" as action, pattern]:
                rules.append(Rule(action, pattern))
            case _:
                sys.exit(f"{RULES_FILE.name}:{number}: expected `first`, `full` or `alone`, and one pattern")
    return rules


RULES = parse_rules(RULES_FILE.read_text())


@dataclass(frozen=True)
class RustTest:
    # The path of the test program's sources, such as `tests/it` or `crates/service`.
    source: str
    name: str
    executable: Path
    package_directory: Path

    def __str__(self) -> str:
        return f"{self.source}:{self.name}"

    @property
    def rules(self) -> list[Rule]:
        return [rule for rule in RULES if fnmatchcase(str(self), rule.pattern)]

    @property
    def tier(self) -> str:
        return next((rule.action for rule in reversed(self.rules) if rule.action != "alone"), "first")

    @property
    def runs_alone(self) -> bool:
        return any(rule.action == "alone" for rule in self.rules)


def source_of(target: CargoMessage) -> str:
    return re.sub(r"(/src)?/(lib|main)\.rs$", "", os.path.relpath(target["src_path"], ROOT))


def programs() -> dict[str, list[str]]:
    """Maps the source of each test program to the arguments with which `cargo test` selects it."""
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=ROOT))
    selections = {}
    for package in metadata["packages"]:
        for target in package["targets"]:
            if target["test"]:
                [kind] = target["kind"]
                selections[source_of(target)] = [f"--package={package['name']}", "--lib" if kind == "lib" else f"--{kind}={target['name']}"]
    return selections


def build(arguments: Sequence[str | Path], variables: dict[str, str]) -> Iterator[CargoMessage]:
    command = ["cargo", *arguments, "--locked", "--message-format=json-render-diagnostics"]
    with subprocess.Popen(command, cwd=ROOT, env=os.environ | variables, stdout=subprocess.PIPE, text=True) as cargo:
        assert cargo.stdout
        yield from map(json.loads, cargo.stdout)
    if cargo.returncode:
        sys.exit("error: the tests do not compile; see the output above")


def tests_in(messages: Iterable[CargoMessage]) -> list[RustTest]:
    tests = []
    for message in messages:
        if message.get("executable") and message["profile"]["test"]:
            executable = Path(message["executable"])
            source = source_of(message["target"])
            names = names_in(executable) - names_in(executable, "--ignored")
            tests += [RustTest(source, name, executable, Path(message["manifest_path"]).parent) for name in names]
    return tests


def names_in(executable: Path, *options: str) -> set[str]:
    return set(re.findall(r"^(\S+): test$", subprocess.check_output([executable, "--list", *options], text=True), re.M))


def target_directory() -> Path:
    return ROOT / os.environ.get("TARGET_DIRECTORY", "target")


def build_worker_tests() -> list[RustTest]:
    # These arguments match crates/engine/build.rs, so the tests reuse its build and run at the worker's fixed addresses.
    arguments = ["build", "--tests", "--package=worker", "--profile=worker", f"--target={platform.machine()}-unknown-linux-gnu"]
    flags = "\x1f".join((ROOT / "worker/rustflags").read_text().splitlines())
    return tests_in(build([*arguments, "--target-dir", target_directory() / "worker"], {"CARGO_ENCODED_RUSTFLAGS": flags}))


def is_engine_library(message: CargoMessage) -> bool:
    return bool(message["reason"] == "compiler-artifact" and message["target"]["name"] == "mcp_v8_engine" and not message["executable"])


def build_tests(*node_targets: str) -> list[RustTest]:
    """Overlaps the builds of the node's and the worker's tests, because each has phases that use one CPU."""
    messages = build(["build", "--tests", *NODE_PACKAGES, *node_targets], {})
    # The worker and its tests write the same linker map, which the tests read. So the worker must be linked first.
    tests = tests_in(takewhile(lambda message: not is_engine_library(message), messages))
    with ThreadPoolExecutor() as pool:
        worker_tests = pool.submit(build_worker_tests)
        return sorted([*tests, *tests_in(messages), *worker_tests.result()], key=str)


def build_program(source: str, selection: Sequence[str]) -> list[RustTest]:
    """Builds one test program, with the dependencies that `build_tests` uses."""
    if source != "worker":
        return tests_in(build(["test", "--no-run", FEATURES_PACKAGE, *selection], {}))
    # The worker must be linked before its tests, as in `build_tests`.
    list(build(["build", "--tests", "--lib", FEATURES_PACKAGE, "--package=mcp-v8-engine"], {}))
    return build_worker_tests()


if __name__ == "__main__":
    print(f"Built {len(build_tests(*sys.argv[1:]))} tests")
