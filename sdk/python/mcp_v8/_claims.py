"""Claims and answers one call that a task makes to the client's tools."""

import contextlib
import copy
import threading
import uuid
from collections.abc import Mapping
from typing import Any

from ._calls import answer
from ._timeline import lacks_approval
from ._tool_context import ToolContext
from ._tools import Tool
from ._transport import POLL_TIMEOUT, Transport, segment
from .errors import Error

LEASE_SECS = 30


class Claim:
    """The exclusive right to run one call. Claiming more at once would leave unstarted calls in doubt after a crash."""

    def __init__(self, transport: Transport[Any], task_id: str, tools: Mapping[str, Tool], lease_secs: float) -> None:
        self._transport = transport
        self._task_id = task_id
        self._path = f"/api/tasks/{segment(task_id)}"
        self._tools = tools
        self._token = uuid.uuid4().hex
        self._lease = {"claim": self._token, "lease_ms": round(lease_secs * 1000)}
        self._renewal_secs = lease_secs / 3

    async def acquire(self, wait_secs: float = 0) -> Mapping[str, Any] | None:
        """Returns a call, or None if the task has no open call to these tools."""
        request = {**self._lease, "limit": 1, "wait_ms": round(wait_secs * 1000), "tools": list(self._tools)}
        claimed = await self._transport.post(f"{self._path}/calls/claim", request, timeout=POLL_TIMEOUT)
        call: Mapping[str, Any] | None = next(iter(claimed["calls"]), None)
        if call and self._tools[call["tool"]]._needs_approval():
            # Claims are sequential, so filling the cache here keeps parallel calls from all reading the timeline at once.
            with contextlib.suppress(Error):
                async with self._transport.mode.repeating(self._renew, self._renewal_secs):
                    await lacks_approval(self._transport, self._path, call["tool"], call["call_id"])
        return call

    async def answer(
        self,
        call: Mapping[str, Any],
        retry_secs_min: float = 0,
        cancelled: threading.Event | None = None,
        expired: threading.Event | None = None,
    ) -> None:
        """Runs the call, and retries the delivery of its result for at least `retry_secs_min`."""
        context = ToolContext(call["call_id"], task_id=self._task_id, cancelled=cancelled or threading.Event())
        delivery = copy.copy(self._transport)
        delivery.retry_secs = max(delivery.retry_secs, retry_secs_min)
        async with self._transport.mode.repeating(self._renew, self._renewal_secs):
            await answer(delivery, self._tools, self._path, call, context, expired, claim=self._token)

    async def _renew(self) -> None:
        # The server accepts a late result until someone decides the call's outcome.
        with contextlib.suppress(Error):
            await self._transport.post(f"{self._path}/calls/renew", self._lease, timeout=POLL_TIMEOUT)
