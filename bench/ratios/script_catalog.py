"""Loads the realistic scripts and their inputs."""

import os
import re
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path

from harness import Json


def issue(number: int) -> Json:
    return {
        "number": number,
        "title": f"Export fails for report {number}",
        "state": "open" if number % 3 else "closed",
        "labels": [{"name": name} for name in ("bug", "docs", "urgent")[number % 2 :]],
        "assignee": {"login": f"dev{number % 13}"} if number % 10 else None,
        "updated_at": f"2025-{1 + number % 12:02}-{1 + number % 28:02}T10:{number % 60:02}:00Z",
        "body": "Open the report and choose Export. " * 4,
    }


TOOL_RESULTS = {"issues": {"total_count": 200, "items": [issue(number) for number in range(200)]}}


@dataclass
class Script:
    """An entry of scripts.toml, which describes the fields."""

    name: str
    code: str
    imports: str = ""
    input: str = ""
    typescript: bool = False
    python: str = ""
    no_workerd: str = ""

    @property
    def expression(self) -> str:
        """The code as a call of a function, which leaves no variables behind."""
        statements, _, result = self.code.strip().rpartition("\n")
        return f"await (async () => {{ {statements}\nreturn {result} }})()"

    @property
    def packages(self) -> list[str]:
        return re.findall(r'from "([^":]+)"', self.imports)

    @property
    def fields(self) -> dict[str, Json]:
        """The fields of a request, besides the code."""
        return {"input": TOOL_RESULTS[self.input]} if self.input else {}


def load() -> list[Script]:
    """Returns the scripts whose names match the regular expression in SCRIPTS."""
    entries = tomllib.loads(Path(__file__).with_name("scripts.toml").read_text())
    scripts = [Script(name, **entry) for name, entry in entries.items() if re.search(os.environ.get("SCRIPTS", ""), name)]
    return scripts or sys.exit(f"SCRIPTS matches none of {', '.join(entries)}")
