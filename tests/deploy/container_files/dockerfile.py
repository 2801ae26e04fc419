"""Splits a Dockerfile into stages."""

import io
from typing import NamedTuple

from dockerfile_parse import DockerfileParser


class Instruction(NamedTuple):
    keyword: str
    value: str


def stage(dockerfile: str, target: str | None = None) -> list[Instruction]:
    """Returns the instructions of a stage, by default the last one, after those of the stages that it extends."""
    stages: dict[str | None, list[Instruction]] = {}
    current: list[Instruction] = []
    for entry in DockerfileParser(fileobj=io.BytesIO(dockerfile.encode())).structure:
        if entry["instruction"] == "FROM":
            base, *alias = (word for word in entry["value"].split() if not word.startswith("--"))
            current = stages[None] = list(stages.get(base, []))
            if alias:
                stages[alias[-1]] = current
        elif entry["instruction"] != "COMMENT":
            current.append(Instruction(entry["instruction"], entry["value"]))
    assert target in stages, f"the Dockerfile has no stage named {target}"
    return stages[target]
