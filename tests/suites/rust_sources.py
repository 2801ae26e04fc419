"""Finds Rust tests that `scripts/test --all` would not run, without compiling them."""

import json
import re
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePath

from catalog import ROOT, TIER_SUITES

TEST_ATTRIBUTE = re.compile(r"^\s*#\[(tokio::)?test\b", re.M)


def tested_roots() -> list[PurePath]:
    """The root source file of each target whose tests Cargo builds."""
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=ROOT))
    targets = [target for package in metadata["packages"] for target in package["targets"]]
    return [PurePath(target["src_path"]).relative_to(ROOT) for target in targets if target["test"]]


def included_files(sources: Mapping[PurePath, str], roots: Sequence[PurePath]) -> set[PurePath]:
    """The files that `mod` declarations reach from the roots."""
    included = set()
    pending = list(roots)
    while pending:
        file = pending.pop()
        if file in included or file not in sources:
            continue
        included.add(file)
        directory = file.parent if file in roots or file.name == "mod.rs" else file.with_suffix("")
        for name in re.findall(r"^\s*(?:pub\S* )?mod (?:r#)?(\w+);", sources[file], re.M):
            pending += [directory / f"{name}.rs", directory / name / "mod.rs"]
        for path in re.findall(r'^\s*#\[.*\bpath = "(.*\.rs)"', sources[file], re.M):
            pending.append((ROOT / file.parent / path).resolve().relative_to(ROOT))
    return included


def problems(sources: Mapping[PurePath, str], roots: Sequence[PurePath]) -> Iterator[str]:
    included = included_files(sources, roots)
    for file, text in sources.items():
        if TEST_ATTRIBUTE.search(text) and file not in included:
            yield f"no tier runs the tests in {file}: declare its module in a target that does not set `test = false`"
        for attribute in re.findall(r"^\s*#\[(?:cfg_attr\(.*, *)?ignore\b.*", text, re.M):
            script = re.search(r"tests/[\w/-]+", attribute)
            if not script or not any(script[0] in program for suite in TIER_SUITES for program in suite.programs):
                yield f"no tier runs an ignored test in {file}: name its suite's script as the reason, or use rust_tiers.txt"
        opening_fences = re.findall(r"^\s*//[/!] *```(\w*)", text, re.M)[::2]
        if {"", "rust", "no_run", "should_panic", "compile_fail"} & set(opening_fences):
            yield f"no tier runs the doctest in {file}: make it a unit test, or mark the block as `text`"
