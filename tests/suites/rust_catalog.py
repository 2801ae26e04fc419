"""Builds and lists the Rust tests, and assigns them to tiers with rust_tiers.txt.

Plain `scripts/test` imports this module, so it must run on Python 3.10, which has no TOML parser.
"""

import json
import os
import platform
import re
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
RULES_FILE = Path(__file__).with_name("rust_tiers.txt")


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


def build(arguments: Sequence[str | Path], variables: dict[str, str]) -> list[RustTest]:
    command = ["cargo", "build", "--locked", "--tests", "--message-format=json-render-diagnostics", *arguments]
    cargo = subprocess.run(command, cwd=ROOT, env=os.environ | variables, stdout=subprocess.PIPE, text=True, check=False)
    if cargo.returncode:
        sys.exit("error: the tests do not compile; see the output above")
    tests = []
    for message in map(json.loads, cargo.stdout.splitlines()):
        if message.get("executable") and message["profile"]["test"]:
            executable = Path(message["executable"])
            source = re.sub(r"(/src)?/(lib|main)\.rs$", "", os.path.relpath(message["target"]["src_path"], ROOT))
            names = names_in(executable) - names_in(executable, "--ignored")
            tests += [RustTest(source, name, executable, Path(message["manifest_path"]).parent) for name in names]
    return tests


def names_in(executable: Path, *options: str) -> set[str]:
    return set(re.findall(r"^(\S+): test$", subprocess.check_output([executable, "--list", *options], text=True), re.M))


def target_directory() -> Path:
    return ROOT / os.environ.get("TARGET_DIRECTORY", "target")


def build_tests(*node_targets: str) -> list[RustTest]:
    """Builds the tests of the node and the worker at once, because each build has phases that use one CPU."""
    # These arguments match crates/engine/build.rs, so the tests reuse its build and run at the worker's fixed addresses.
    worker = ["--package=worker", "--profile=worker", f"--target={platform.machine()}-unknown-linux-gnu"]
    flags = "\x1f".join((ROOT / "worker/rustflags").read_text().splitlines())
    with ThreadPoolExecutor() as pool:
        builds = [
            pool.submit(build, ["--workspace", "--exclude=worker", *node_targets], {}),
            pool.submit(build, [*worker, "--target-dir", target_directory() / "worker"], {"CARGO_ENCODED_RUSTFLAGS": flags}),
        ]
    return sorted((test for finished in builds for test in finished.result()), key=str)


if __name__ == "__main__":
    print(f"Built {len(build_tests(*sys.argv[1:]))} tests")
