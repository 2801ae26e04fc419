"""The description of the tool with which a model runs code."""

import json
from typing import Any

from ._sessions import Session

INTRODUCTION = """\
Runs JavaScript or TypeScript in a sandbox, and returns the console output and the value of the last expression. \
Top-level `await` works. Variables, functions and files (`node:fs`) persist between calls."""
FUNCTIONS = """\
The code can call the functions below. Combine calls in one script, and return only the data that you need."""


def describe(session: Session[Any]) -> str:
    """Tells a model how to write code for this session, and which tools the code can call."""
    sections = [INTRODUCTION, FUNCTIONS] if session.tools else [INTRODUCTION]
    for tool in session.tools.values():
        lines = [f"await tools.{tool.name}(args)", tool.declaration["description"]]
        for label, field in ("args", "input_schema"), ("result", "output_schema"):
            if field in tool.declaration:
                lines.append(f"JSON Schema of {label}: {json.dumps(tool.declaration[field], separators=(',', ':'), ensure_ascii=False)}")
        sections.append("\n".join(filter(None, lines)))
    return "\n\n".join(sections)
