"""Ties a task to one call of the code tool, so that interrupting the caller stops the code, as it does in a run."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from ._cancellation import cancellable
from ._code_task import CodeTask
from ._execution import CANCEL_SECS_MAX, START_POLL_SECS
from ._modes import Async, Sync
from ._reply import Reply
from ._transport import Deadline


class TaskCall:
    """If `is_repeatable`, a failed request leaves the task running, because the caller can continue it."""

    def __init__(self, mode: Sync | Async, *, is_repeatable: bool) -> None:
        self._mode = mode
        self._is_repeatable = is_repeatable
        self._task: CodeTask[Any] | None = None
        self._has_failed = False
        self._is_stopped = False

    async def run(self, start: Callable[[], Awaitable[CodeTask[Any]]], follow: Callable[[CodeTask[Any]], Awaitable[Reply]]) -> Reply:
        async def job() -> Reply | None:
            try:
                with self._mode.defer_interrupt(CANCEL_SECS_MAX):
                    self._task = await start()
                if self._is_stopped:
                    await self._task.abandon()
                    return None
                return await follow(self._task)
            except Exception:
                # The caller must get its cancellation, and not a failure that followed it.
                if not self._is_stopped:
                    self._has_failed = True
                    raise
            return None

        with cancellable(self._stop):
            reply = await self._mode.run_or_stop(job, self._stop)
        if reply is None:
            raise asyncio.CancelledError
        return reply

    async def _stop(self) -> None:
        if self._has_failed and self._is_repeatable:
            return
        self._is_stopped = True
        deadline = Deadline(CANCEL_SECS_MAX)
        while not (self._task or self._has_failed or deadline.has_passed()):
            await self._mode.sleep(START_POLL_SECS)
        if self._task:
            await self._task.abandon()
