"""The description of the tool with which a model runs code."""

from typing import Any, NamedTuple

from ._modes import finish
from ._sessions import Session
from ._tools import declarations
from ._transport import Transport


class Description(NamedTuple):
    text: str
    needs_task: bool


def describe(session: Session[Any]) -> str:
    """Tells a model what code can do in this session. It blocks for one request; `CodeTool.describe` can be awaited."""
    with session._transport.blocking() as transport:
        return finish(fetch_description(transport, session)).text


async def fetch_description(transport: Transport[Any], session: Session[Any]) -> Description:
    request = {"session": session.name, "session_id": session.id, "language": session.language, "tools": declarations(session.tools)}
    response = await transport.post("/api/code-tool", request)
    return Description(response["description"], response["needs_task"])
