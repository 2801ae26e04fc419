"""A loop that answers the calls of all of an owner's tasks to a set of tools."""

import contextlib
import functools
import logging
import time
from collections.abc import Mapping
from typing import Any

from ._claims import Claim
from ._modes import Mode, Spawn, operation
from ._tools import Tool
from ._transport import Handle, Transport
from .errors import ApiError, CertificateError, NotFoundError
from .models import TaskInfo

TICK_SECS = 0.05
PAGE_TASKS = 1000
# A result that is never delivered needs a person's decision, so the worker waits for a node to restart.
DELIVERY_SECS = 300
logger = logging.getLogger("mcp_v8")


class Worker(Handle[Mode]):
    """Serves tasks between `run` and `stop`. Each call goes to only one of the workers that have its tool."""

    def __init__(
        self,
        transport: Transport[Mode],
        tools: Mapping[str, Tool],
        query: Mapping[str, str | None],
        *,
        calls_max: int,
        lease_secs: float,
        poll_secs: float,
    ) -> None:
        if not tools:
            raise ValueError("a worker needs at least one tool")
        if not (calls_max >= 1 and poll_secs > 0 and 1 <= lease_secs <= 3600):
            raise ValueError("calls_max and poll_secs must be positive, and lease_secs must be 1 to 3600")
        super().__init__(transport)
        self._tools = tools
        self._query = query
        self._calls_max = calls_max
        self._lease_secs = lease_secs
        self._poll_secs = poll_secs
        self._pause_secs = poll_secs
        self._owner: str | None = None
        self._running_calls = 0
        self._is_stopped = False

    def stop(self) -> None:
        """Makes `run` return once its running calls are answered. Any thread or signal handler may call this."""
        self._is_stopped = True

    @operation
    async def run(self) -> None:
        """Serves until `stop`. Outlasts unavailable nodes, but raises if they reject the key or the request."""
        rejection = None
        async with self._mode.jobs(cancel_at_exit=False) as spawn:
            while not self._is_stopped:
                try:
                    await self._scan(spawn)
                except ApiError as error:
                    if not _is_temporary(error):
                        # Leaving the block normally lets the running calls finish.
                        rejection = error
                        break
                    logger.warning("the worker can't list tasks, and will retry: %s", error)
                await self._pause()
        if rejection:
            raise rejection

    async def _scan(self, spawn: Spawn) -> None:
        self._owner = self._owner or (await self._transport.get("/api/me"))["owner"]
        async for row in self._transport.pages("/api/tasks", "tasks", status="running", limit=PAGE_TASKS, **self._query):
            if self._is_stopped:
                return
            task = TaskInfo(**row)
            # An admin's list includes other owners' tasks.
            if (task.belongs_to or "admin") != self._owner:
                continue
            try:
                await self._serve(spawn, task)
            except ApiError as error:
                if not _is_temporary(error):
                    raise
                logger.warning("the worker can't claim a call of task %s, and will retry: %s", task.task_id, error)

    async def _serve(self, spawn: Spawn, task: TaskInfo) -> None:
        open_calls = sum(call["state"] == "open" and call["tool"] in self._tools for call in task.waiting.client_calls)
        # The task may have been deleted since it was listed.
        with contextlib.suppress(NotFoundError):
            for _ in range(open_calls):
                while self._running_calls >= self._calls_max:
                    await self._mode.sleep(TICK_SECS)
                claim = Claim(self._transport, task.task_id, self._tools, self._lease_secs)
                if self._is_stopped or not (call := await claim.acquire()):
                    return
                self._running_calls += 1
                await spawn(functools.partial(self._answer, task.task_id, claim, call))

    async def _answer(self, task_id: str, claim: Claim, call: Mapping[str, Any]) -> None:
        try:
            await claim.answer(call, DELIVERY_SECS)
        except ApiError as error:
            logger.warning("%s ran for task %s, but its result was not delivered: %s", call["tool"], task_id, error)
        finally:
            self._running_calls -= 1
            # The task will probably make another call soon.
            self._pause_secs = TICK_SECS

    async def _pause(self) -> None:
        started = time.monotonic()
        while not self._is_stopped and time.monotonic() - started < self._pause_secs:
            await self._mode.sleep(TICK_SECS)
        self._pause_secs = min(2 * self._pause_secs, self._poll_secs)


def _is_temporary(error: ApiError) -> bool:
    if isinstance(error, CertificateError):
        return False
    return error.status is None or error.status == 429 or error.status >= 500
