"""Determines which files of the repository reach a stage of the image's build."""

import os
import shlex
from functools import cache
from pathlib import Path

from docker.utils.build import Pattern, PatternMatcher
from docker.utils.fnmatch import fnmatchcase

from tests.harness.testbed import ROOT

from .dockerfile import Instruction


class CaseSensitivePattern(Pattern):
    """Docker's Python SDK ignores case, but `docker build` does not."""

    def match(self, filepath: str) -> bool:
        return fnmatchcase(filepath, self.cleaned_pattern)


@cache
def context_files(dockerignore: str) -> frozenset[str]:
    matcher = PatternMatcher([])
    matcher.patterns = [CaseSensitivePattern(line.strip()) for line in dockerignore.splitlines() if line.strip() and line[0] != "#"]
    return frozenset(name for name in matcher.walk(str(ROOT)) if (ROOT / name).is_file())


def copied_files(instructions: list[Instruction], context: frozenset[str]) -> set[str]:
    """Returns the files that a stage copies to the same path below its working directory. Fails if a source is not in the context."""
    workdir = Path("/")
    copies = {}
    for keyword, value in instructions:
        if keyword == "WORKDIR":
            workdir /= value
        elif keyword in ("COPY", "ADD") and not value.startswith("--from="):
            assert not value.startswith(("--", "[")), f"add support for this form: {keyword} {value}"
            *sources, destination = shlex.split(value)
            for source in map(os.path.normpath, sources):
                matches = {}
                for name in context:
                    if source == "." or name.startswith(f"{source}/"):
                        matches[workdir / destination / name.removeprefix(f"{source}/")] = name
                    elif fnmatchcase(name, source):
                        matches[workdir / destination / (Path(name).name if destination.endswith(("/", ".")) else "")] = name
                assert matches, f"the Dockerfile copies {source}, which is not in the build context"
                copies |= matches
    return {name for path, name in copies.items() if path == workdir / name}


def missing_inputs(inputs: set[str], instructions: list[Instruction], dockerignore: str) -> list[str]:
    """Returns a message for each input that does not reach the stage."""
    context = context_files(dockerignore)
    missing = sorted(inputs - copied_files(instructions, context))
    return [f"the Dockerfile does not copy {name}" if name in context else f".dockerignore excludes {name}" for name in missing]
