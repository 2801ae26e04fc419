"""Follows a model's code that runs as a task, until it ends or waits for a person."""

import contextlib
import dataclasses
import functools
import logging
import threading
import time
from collections.abc import Collection, Mapping
from datetime import datetime
from typing import Any, TypeGuard

import httpx

from ._claims import LEASE_SECS, Claim
from ._execution import CANCEL_SECS_MAX
from ._modes import Mode, Spawn
from ._reply import Reply, finished_reply, waiting_reply
from ._task_output import OutputReader
from ._tasks import Task
from ._tools import Tool
from ._transport import Deadline, Transport, segment
from .errors import AccessError, ConflictError, Error, NotFoundError
from .models import Approval, TaskInfo

# By approval id: True approves the call, False denies it, and a string denies it with that reason.
Decisions = Mapping[str, bool | str]
DECISIONS_USAGE = "decisions must map each approval_id to True, to False, or to the reason for a denial"
APPROVER_HINT = "give the code tool `approver=`, a client with an approver's key, or decide in the console"
# A program with an open connection never parks.
PARK_SECS_MAX = 10
PARK_POLL_SECS = 0.05
OUTPUT_POLL_SECS = 0.2
DEADLINE_POLL_SECS = 0.2
# The server's default time for the `finally` blocks of cancelled code.
CLEANUP_SECS = 60
# How far the server's clock may be ahead.
CLOCK_SKEW_SECS = 1
REASON_BYTES_MAX = 1024
logger = logging.getLogger("mcp_v8")


def are_decisions(value: object) -> TypeGuard[Decisions]:
    return isinstance(value, Mapping) and all(isinstance(key, str) and isinstance(choice, bool | str) for key, choice in value.items())


class AbandonedError(Exception):
    """Ends the wait for a task whose caller has been interrupted."""


class UnknownApprovalError(ValueError):
    """Decisions name approvals that their task has never requested."""

    def __init__(self, task_id: str, unknown_ids: list[str], open_ids: list[str]) -> None:
        super().__init__(
            f"task {task_id} has no approval {', '.join(map(repr, unknown_ids))}, so nothing was decided; "
            f"its open approvals are: {', '.join(open_ids) or 'none'}"
        )


class CodeTask(Task[Mode]):
    """The methods that this class adds are plain coroutines in both modes."""

    def __init__(self, transport: Transport[Mode], task_id: str, tools: Mapping[str, Tool], output: OutputReader | None = None) -> None:
        super().__init__(transport, task_id, tools)
        self.output_reader = output
        self._is_abandoned = False
        self._calls_cancelled = threading.Event()
        self._calls_expired = threading.Event()
        self._running_calls = 0
        self._is_overdue = False

    async def require_known(self, info: TaskInfo, decisions: Decisions) -> None:
        """Raises unless each id is that of an open or a closed approval. Only the timeline records the closed ones."""
        open_ids = [approval.approval_id for approval in info.waiting.approvals]
        unknown_ids = decisions.keys() - open_ids
        if not unknown_ids:
            return
        async for event in self._transport.pages(f"{self._path}/timeline", "events"):
            if event["kind"] == "approval":
                unknown_ids.discard(event["id"].replace("approval-", "a"))
            if not unknown_ids:
                return
        raise UnknownApprovalError(info.task_id, sorted(unknown_ids), open_ids)

    async def decide(self, info: TaskInfo, decisions: Decisions, approver: Transport[Any]) -> None:
        """Commits the decisions about open approvals. For any other approval, the earlier decision holds."""
        for approval in info.waiting.approvals:
            if self._is_abandoned:
                raise AbandonedError
            if (decision := decisions.get(approval.approval_id)) is None:
                continue
            body = {"approve": decision is True, "reason": _shortened(decision) if isinstance(decision, str) else None}
            try:
                await approver.post(f"{self._path}/approvals/{segment(approval.approval_id)}", body, headers=approver.approver_headers())
            except ConflictError as error:
                logger.info("a decision came too late: %s", error)
            except AccessError as error:
                raise AccessError({**error.problem, "hint": APPROVER_HINT}) from None

    async def was_denied(self, request_times: Collection[float]) -> bool:
        """Whether an approval that was requested at one of these times has been denied. Timeline events lack its id."""
        async for event in self._transport.pages(f"{self._path}/timeline", "events"):
            is_denial = (event["kind"], event["state"]) == ("approval", "failed")
            if is_denial and datetime.fromisoformat(event["started_at"]).timestamp() in request_times:
                return True
        return False

    async def advance(self, wait_secs: float) -> Reply:
        """Answers calls until the task ends or only a person can advance it. Cancels it after `wait_secs`."""
        try:
            info = await self._serve_within(wait_secs)
            # Calls that run in parallel with an open approval should not have to wait for it.
            parking = Deadline(PARK_SECS_MAX)
            while not (info.finished or self._is_idle(info) or parking.has_passed()):
                await self._mode.sleep(PARK_POLL_SECS)
                info = await self._serve_within(wait_secs)
        except TimeoutError:
            # The error then comes from the application's `on_output`.
            if self._is_abandoned:
                raise
            return await self.abort(f"it neither ended nor asked for an approval within {wait_secs:g} s")
        return finished_reply(info) if info.finished else waiting_reply(info, await self._approvals(info))

    async def abort(self, cause: str) -> Reply:
        with contextlib.suppress(ConflictError):
            await self._transport.post(f"{self._path}/cancel")
        # The server limits the time for the code's `finally` blocks, but not for the functions that they call.
        async with self._limiting_calls(Deadline(CLEANUP_SECS)):
            info = await self._serve(Deadline(None), LEASE_SECS, until_input=False)
        reply = finished_reply(info)
        if info.status != "cancelled":
            return reply
        text = f"The code was cancelled, because {cause}. Its earlier calls have taken effect.\n\n{reply.text}"
        return dataclasses.replace(reply, text=text, is_error=True)

    async def abandon(self) -> None:
        """Makes one attempt to cancel the task, for a caller that has been interrupted."""
        self._is_abandoned = True
        with contextlib.suppress(Error):
            async with self._transport.open("POST", f"{self._path}/cancel", query={"force": True}, timeout=httpx.Timeout(CANCEL_SECS_MAX)):
                pass
        self._calls_cancelled.set()

    async def read_output(self) -> None:
        if self.output_reader and not self._is_abandoned:
            try:
                await self.output_reader.read(self._path)
            except Exception:
                # As in a run, a failure of `on_output` stops the code.
                await self.abandon()
                raise

    async def _serve_within(self, wait_secs: float) -> TaskInfo:
        deadline = Deadline(wait_secs)
        async with self._limiting_calls(deadline):
            info = await self._serve(deadline, LEASE_SECS, until_input=True)
        if self._is_overdue:
            raise TimeoutError
        return info

    def _limiting_calls(self, deadline: Deadline) -> contextlib.AbstractAsyncContextManager[None]:
        """Stops the task if a function runs past the deadline. Both `_serve` and an ordinary cancellation would wait for it."""

        async def check() -> None:
            if not (self._running_calls and deadline.has_passed()) or self._calls_expired.is_set():
                return
            self._is_overdue = True
            # The task must end first, or its code would continue with the function's error. The next check retries.
            with contextlib.suppress(Error):
                with contextlib.suppress(ConflictError, NotFoundError):
                    await self._transport.post(f"{self._path}/cancel", query={"force": True})
                self._calls_cancelled.set()
                self._calls_expired.set()

        return self._mode.repeating(check, DEADLINE_POLL_SECS)

    async def _poll(self, spawn: Spawn, poll_secs: float, lease_secs: float) -> TaskInfo | None:
        if self._is_abandoned:
            raise AbandonedError
        if self.output_reader:
            poll_secs = min(poll_secs, OUTPUT_POLL_SECS)
            # Only a claim can wait for less than a second.
            if not self._tools:
                await self._mode.sleep(poll_secs)
                poll_secs = 0
        if info := await super()._poll(spawn, poll_secs, lease_secs):
            await self.read_output()
        return info

    async def _start_call(self, spawn: Spawn, claim: Claim, call: Mapping[str, Any]) -> None:
        # A blocking function would delay the lines that precede its call.
        await self.read_output()
        if not self._is_abandoned:
            await spawn(functools.partial(self._answer, claim, call))

    async def _answer(self, claim: Claim, call: Mapping[str, Any]) -> None:
        self._running_calls += 1
        try:
            await claim.answer(call, cancelled=self._calls_cancelled, expired=self._calls_expired)
        finally:
            self._running_calls -= 1

    def _is_idle(self, info: TaskInfo) -> bool:
        has_work = any(call["state"] != "in_doubt" and call["tool"] in self._tools for call in info.waiting.client_calls)
        # A decision or a result only makes the task due. It stays parked until a node resumes it.
        until = info.waiting.until
        is_due = until is not None and until.timestamp() <= time.time() + CLOCK_SKEW_SECS
        return info.waiting.parked and not has_work and not is_due

    async def _approvals(self, info: TaskInfo) -> list[Approval]:
        """Returns the open approvals with all their arguments, which a task omits if they are long."""
        approvals = {approval.approval_id: approval for approval in info.waiting.approvals}
        if any(approval.arguments is None for approval in approvals.values()):
            async for row in self._transport.pages("/api/approvals", "approvals"):
                if row["approval_id"] in approvals:
                    approvals[row["approval_id"]] = Approval(**row)
        return list(approvals.values())


def _shortened(reason: str) -> str:
    """A denial must not fail for its length: a framework would replay the same answer."""
    encoded = reason.encode(errors="replace")
    return encoded.decode() if len(encoded) <= REASON_BYTES_MAX else encoded[: REASON_BYTES_MAX - 3].decode(errors="ignore") + "..."
