"""Finds the approval of a call in a task's timeline, which is the only record of closed approvals."""

from typing import Any

from ._transport import Transport
from .errors import ApiError

# The node reads a step for every few events, and the call is usually in the last one.
PAGE_EVENTS = 10


async def lacks_approval(transport: Transport[Any], task_path: str, call_id: str) -> bool:
    """Whether the node has offered a call that nobody approved. A 0.4.0 node has no timeline, so it cannot tell."""
    # The ids of a call and of its events end with the call's number.
    suffix = "-" + call_id.rpartition("-")[2]
    subject = cursor = None
    while True:
        try:
            page = await transport.get(f"{task_path}/timeline", limit=PAGE_EVENTS, cursor=cursor)
        except ApiError as error:
            if error.code == "not_found":
                return False
            raise
        events = [event for event in reversed(page["events"]) if event["id"].endswith(suffix)]
        subject = subject or next((event["subject"] for event in events if event["id"] == f"call{suffix}"), None)
        # An earlier attempt of the task may have used the number for another tool.
        if any((event["kind"], event["state"], event["subject"]) == ("approval", "succeeded", subject) for event in events):
            return False
        if not (cursor := page.get("next_cursor")):
            return True
