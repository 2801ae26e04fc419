"""Follows one run: forwards its output, answers its calls, and recovers from a lost connection."""

import contextlib
import functools
from collections.abc import Callable, Mapping
from typing import Any

import httpx

from ._modes import Spawn
from ._tools import Tool, answer, declarations
from ._transport import POLL_SECS, POLL_TIMEOUT, Transport, with_key
from .errors import ApiError, Error, OutcomeUnknownError, RunError, UnavailableError, from_problem, outcome_unknown
from .models import Run

CANCEL_TIMEOUT = httpx.Timeout(2)
UNFINISHED = ("queued", "running")
OnOutput = Callable[[str], object] | None


class Execution:
    def __init__(self, transport: Transport[Any], fields: Mapping[str, Any], tools: Mapping[str, Tool], on_output: OnOutput) -> None:
        self.transport = transport
        self.body = with_key({**fields, "tools": declarations(tools)})
        self.tools = tools
        self.on_output = on_output
        self.path = ""
        self.has_called = False
        self.has_ended = False

    async def run(self, *, check: bool, safe: bool) -> Run:
        try:
            async with self.transport.mode.jobs(cancel_at_exit=True) as spawn:
                outcome = await self.transport.retry(lambda: self._attempt(spawn, safe), repeatable=safe)
                run = Run(**(outcome or await self._recover()))
        except BaseException:
            # A run that has an idempotency key outlives its connection.
            await self.transport.mode.shield(self._cancel)
            raise
        if check and not run.ok:
            raise RunError(run)
        return run

    async def _attempt(self, spawn: Spawn, safe: bool) -> Any:
        """Returns the outcome, or None if it is unknown and the run must not be sent again."""
        try:
            return await self._follow(spawn, safe)
        except (UnavailableError, OutcomeUnknownError):
            # On a 0.4.0 node, an idempotency key does not protect the side effects of a run that was not committed.
            if self.has_called or (self.path and not safe):
                return None
            raise

    async def _follow(self, spawn: Spawn, safe: bool) -> Any:
        headers = {"Accept": "text/event-stream", "Idempotency-Repeat": "allow" if safe else "deny"}
        outcome = None
        async with self.transport.open("POST", "/api/exec", self.body, headers=headers, timeout=POLL_TIMEOUT) as response:
            # Reading past the last event lets the connection be reused.
            async for name, data in self.transport.events(response):
                match name:
                    case "start":
                        self.path = f"/api/executions/{data['execution_id']}"
                    case "line" if self.on_output:
                        self.on_output(data["text"])
                    case "call" if not self.has_ended:
                        self.has_called = True
                        await spawn(functools.partial(self._answer, self.path, data))
                    case "end":
                        outcome = data
                    case "error":
                        raise from_problem(data)
        if outcome is None:
            raise outcome_unknown("the event stream ended before the run")
        return outcome

    async def _answer(self, path: str, call: Mapping[str, Any]) -> None:
        try:
            if not await answer(self.transport, self.tools, path, call):
                # If the run has timed out, the calls that are still buffered must not start.
                self.has_ended = (await self.transport.get(path))["status"] not in UNFINISHED
        except ApiError as error:
            raise outcome_unknown(f"{call['tool']} ran, but its result was not delivered: {error}") from error

    async def _recover(self) -> Any:
        try:
            while (outcome := await self.transport.get(self.path, wait=POLL_SECS))["status"] in UNFINISHED:
                pass
        except ApiError as error:
            raise outcome_unknown(f"the run was interrupted, and was not repeated because it may have had effects: {error}") from error
        return outcome

    async def _cancel(self) -> None:
        if self.path:
            with contextlib.suppress(Error):
                async with self.transport.open("POST", f"{self.path}/cancel", timeout=CANCEL_TIMEOUT):
                    pass
