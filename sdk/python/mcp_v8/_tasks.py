"""Tasks: code that outlives both the client and the node."""

import functools
import math
from collections.abc import Mapping
from typing import Any

from ._claims import LEASE_SECS, Claim
from ._modes import Mode, Spawn, operation
from ._tools import Tool
from ._transport import POLL_SECS, Deadline, Handle, Transport, encode, key_header, segment
from .errors import Error, RunError
from .models import Run, TaskInfo

# A long poll does not return early for every open question.
INPUT_POLL_SECS = 1
OUTPUT_PAGE_BYTES = 1 << 20


class Task(Handle[Mode]):
    """A handle to a task. Its calls to `tools` are answered during `wait` and `result`."""

    def __init__(self, transport: Transport[Mode], task_id: str, tools: Mapping[str, Tool]) -> None:
        super().__init__(transport)
        self.id = task_id
        self._tools = tools
        self._path = f"/api/tasks/{segment(task_id)}"

    def __repr__(self) -> str:
        return f"Task({self.id!r})"

    @operation
    async def info(self) -> TaskInfo:
        return TaskInfo(**await self._transport.get(self._path))

    @operation
    async def wait(self, timeout_secs: float | None = None, *, lease_secs: float = LEASE_SECS) -> TaskInfo:
        """Waits until the task ends, asks a question or needs an approval."""
        return await self._serve(Deadline(timeout_secs), lease_secs, until_input=True)

    @operation
    async def result(self, timeout_secs: float | None = None, *, lease_secs: float = LEASE_SECS) -> Any:
        """Waits until the task ends, and returns its value. Raises `RunError` unless it succeeded."""
        info = await self._serve(Deadline(timeout_secs), lease_secs, until_input=False)
        if info.report and info.status == "succeeded":
            if info.report.result is None and info.report.result_text not in (None, "undefined", "null"):
                raise Error(f"{self} succeeded, but its value exceeds result_bytes or has no JSON form; see info().report")
            info.report.warn()
            return info.report.result
        raise RunError(info.report if info.report and not info.report.ok else Run(status=info.status, output=""))

    @operation
    async def output(self) -> str:
        """Returns the console output so far."""
        if not (await self._transport.get(self._path))["attempts"]:
            return ""
        parts = []
        offset = 0
        while True:
            page = await self._transport.get(f"{self._path}/log", byte_offset=offset, byte_limit=OUTPUT_PAGE_BYTES)
            parts.append(page["data"])
            offset = page["next_byte_offset"]
            if not page["has_more"]:
                return "".join(parts)

    @operation
    async def signal(self, name: str, value: Any = None, *, question: str | None = None) -> None:
        """Resolves `await signal(name)` in the code. With the id of a `question`, answers only that one."""
        headers = {"Content-Type": "application/json", **key_header()}
        body = encode(value, "value")
        await self._transport.post(f"{self._path}/signals/{segment(name)}", body, query={"question": question}, headers=headers)

    @operation
    async def cancel(self, *, force: bool = False) -> None:
        """Stops the task. With `force`, its `finally` blocks do not run."""
        await self._transport.post(f"{self._path}/cancel", query={"force": force})

    @operation
    async def delete(self) -> None:
        await self._transport.delete(self._path)

    async def _serve(self, deadline: Deadline, lease_secs: float, *, until_input: bool) -> TaskInfo:
        poll_secs = 0.0
        async with self._mode.jobs(cancel_at_exit=False) as spawn:
            while True:
                info = await self._poll(spawn, poll_secs, lease_secs)
                if info and (info.finished or (until_input and info.needs_input)):
                    return info
                # Leaving the block normally lets the claimed calls finish.
                if deadline.has_passed():
                    break
                poll_secs = deadline.remaining_secs(INPUT_POLL_SECS if until_input else POLL_SECS)
        raise TimeoutError(f"{self} is still running")

    async def _poll(self, spawn: Spawn, poll_secs: float, lease_secs: float) -> TaskInfo | None:
        """Starts one call, or returns the task's state if there is none."""
        claim = Claim(self._transport, self.id, self._tools, lease_secs)
        if self._tools and (call := await claim.acquire(poll_secs)):
            await self._start_call(spawn, claim, call)
            return None
        return TaskInfo(**await self._transport.get(self._path, wait=0 if self._tools else math.ceil(poll_secs)))

    async def _start_call(self, spawn: Spawn, claim: Claim, call: Mapping[str, Any]) -> None:
        await spawn(functools.partial(claim.answer, call))
