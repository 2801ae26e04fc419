"""Finds the approval of a call in a task's timeline, which is the only record of closed approvals."""

from typing import Any

from ._transport import Transport

# The node reads a step for every few events, and the call is usually in the last one.
PAGE_EVENTS = 10
CACHE_ENTRIES_MAX = 10_000

# By task, subject and number, because an earlier attempt may have used a number for another tool. A decision is final, and
# without a cache each of many parallel calls would read the whole timeline.
_approved_calls: set[tuple[str, str, str]] = set()
# The tools that a task has called without an approval. Their later calls are looked up on only one page.
_ungated_tools: set[tuple[str, str]] = set()


async def lacks_approval(transport: Transport[Any], task_path: str, tool: str, call_id: str) -> bool:
    """Whether the node has offered a call that nobody approved."""
    number = _call_number(call_id)
    if (task_path, f"tool {tool}", number) in _approved_calls:
        return False
    for cache in _approved_calls, _ungated_tools:
        if len(cache) > CACHE_ENTRIES_MAX:
            cache.clear()
    subject = cursor = None
    while True:
        page = await transport.get(f"{task_path}/timeline", limit=PAGE_EVENTS, cursor=cursor)
        approvals = [event for event in page["events"] if (event["kind"], event["state"]) == ("approval", "succeeded")]
        approved = {(task_path, event["subject"], _call_number(event["id"])) for event in approvals}
        _approved_calls.update(approved)
        # The subject has the code's spelling of the name.
        subject = subject or next((event["subject"] for event in reversed(page["events"]) if event["id"] == f"call-{number}"), None)
        if any((task_path, subject, number) in calls for calls in (approved, _approved_calls)):
            return False
        if not (cursor := page.get("next_cursor")) or (task_path, tool) in _ungated_tools:
            _ungated_tools.add((task_path, tool))
            return True


def _call_number(identifier: str) -> str:
    """The ids of a call and of its events end with the same number."""
    return identifier.rpartition("-")[2]
