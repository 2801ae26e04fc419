"""The description of the tool with which a model runs code."""

import json
from collections.abc import Mapping
from typing import Any, NamedTuple

from ._modes import finish
from ._sessions import Session
from ._tools import Tool, declarations
from ._transport import Transport
from .errors import ApiError

INTRODUCTION = """\
Runs JavaScript or TypeScript in a sandbox, and returns the console output and the value of the last expression. \
Top-level `await` works. Variables, functions and files (`node:fs`) persist between calls."""
FUNCTIONS = """\
The code can call the functions below. Combine calls in one script, and return only the data that you need."""


class Description(NamedTuple):
    text: str
    needs_task: bool


def describe(session: Session[Any]) -> str:
    """Tells a model what code can do in this session. It blocks for one request; `CodeTool.describe` can be awaited."""
    with session._transport.blocking() as transport:
        return finish(fetch_description(transport, session)).text


async def fetch_description(transport: Transport[Any], session: Session[Any]) -> Description:
    request = {"session": session.name, "session_id": session.id, "language": session.language, "tools": declarations(session.tools)}
    try:
        response = await transport.post("/api/code-tool", request)
    except ApiError as error:
        is_old_node = error.status in (404, 405) and error.code not in ("session_not_found", "template_not_found")
        if not is_old_node or session.language == "python":
            raise
        return fallback_description(session.tools)
    return Description(response["description"], response["needs_task"])


def fallback_description(tools: Mapping[str, Tool]) -> Description:
    """Describes what the client knows by itself, for a 0.4.0 node."""
    sections = [INTRODUCTION, FUNCTIONS] if tools else [INTRODUCTION]
    for tool in tools.values():
        lines = [f"await tools.{tool.name}(args)", tool.declaration["description"]]
        if tool._needs_approval():
            lines.append("Each call waits for a person's approval, and throws if it is denied.")
        for label, field in ("args", "input_schema"), ("result", "output_schema"):
            if field in tool.declaration:
                lines.append(f"JSON Schema of {label}: {json.dumps(tool.declaration[field], separators=(',', ':'), ensure_ascii=False)}")
        sections.append("\n".join(filter(None, lines)))
    return Description("\n\n".join(sections), any(tool._needs_approval() for tool in tools.values()))
