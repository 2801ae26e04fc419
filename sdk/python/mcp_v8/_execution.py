"""Follows one run: forwards its output, answers its calls, and recovers from a lost connection."""

import contextlib
import functools
import threading
from collections.abc import Callable, Mapping
from typing import Any

import httpx

from ._calls import answer
from ._cancellation import cancellable
from ._encoding import encode_fields
from ._modes import Spawn
from ._tool_context import ToolContext
from ._tools import Tool, declarations
from ._transport import JSON_CONTENT, MODEL_REPLY, POLL_SECS, POLL_TIMEOUT, Deadline, Transport, with_key
from .errors import ApiError, Error, OutcomeUnknownError, RunError, UnavailableError, from_problem, outcome_unknown
from .models import Run

# How long a cancellation waits for the run's id, and then for the server's confirmation.
CANCEL_SECS_MAX = 2
START_POLL_SECS = 0.01
UNFINISHED = ("queued", "running")
OnOutput = Callable[[str], object] | None


class Execution:
    def __init__(
        self, transport: Transport[Any], fields: Mapping[str, Any], tools: Mapping[str, Tool], on_output: OnOutput, on_text: OnOutput = None
    ) -> None:
        self.transport = transport
        self.body = encode_fields(with_key({**fields, "tools": declarations(tools)}))
        self.tools = tools
        self.on_output = on_output
        self.on_text = on_text
        self.id = ""
        self.path = ""
        self.cancelled_path = ""
        self.has_called = False
        self.has_ended = False
        self.is_starting = False
        self.is_cancelled = False
        self.calls_cancelled = threading.Event()

    async def run(self, *, check: bool, safe: bool) -> Run:
        mode = self.transport.mode
        with cancellable(self._cancel):
            async with mode.jobs(cancel_at_exit=True) as spawn:
                outcome = await mode.run_or_stop(lambda: self._outcome(spawn, safe), self._cancel)
                self.calls_cancelled.set()
        run = Run(**outcome)
        if check and not run.ok:
            raise RunError(run)
        return run

    async def _outcome(self, spawn: Spawn, safe: bool) -> Any:
        try:
            outcome = await self.transport.retry(lambda: self._attempt(spawn, safe), repeatable=safe)
            return outcome if outcome or self.is_cancelled else await self._recover()
        except ApiError:
            # The caller must get its cancellation, and not a failure that followed it.
            if self.is_cancelled:
                return None
            raise

    async def _attempt(self, spawn: Spawn, safe: bool) -> Any:
        """Returns the outcome, or None if it is unknown and the run must not be sent again."""
        if self.is_cancelled:
            return None
        self.is_starting = True
        try:
            return await self._follow(spawn, safe)
        except (UnavailableError, OutcomeUnknownError) as error:
            # An overloaded node can refuse a run that it has queued. Nothing ran, so it may be sent again.
            if error.code == "queue_full" and not self.has_called and not safe:
                self.path = ""
            # The idempotency key alone is not enough, because a `--stateless` node forgets its keys when it stops.
            if self.has_called or (self.path and not safe):
                return None
            raise
        finally:
            self.is_starting = False

    async def _follow(self, spawn: Spawn, safe: bool) -> Any:
        headers = {**JSON_CONTENT, **MODEL_REPLY, "Accept": "text/event-stream", "Idempotency-Repeat": "allow" if safe else "deny"}
        outcome = None
        with contextlib.ExitStack() as until_start:
            until_start.enter_context(self.transport.mode.defer_interrupt(CANCEL_SECS_MAX))
            async with self.transport.open("POST", "/api/exec", self.body, headers=headers, timeout=POLL_TIMEOUT) as response:
                # Reading past the last event lets the connection be reused.
                async for name, data in self.transport.events(response):
                    if name == "error":
                        raise from_problem(data)
                    try:
                        if name == "start":
                            self.id = data["execution_id"]
                            self.path = f"/api/executions/{self.id}"
                            self.is_starting = False
                            until_start.close()
                        elif name == "end":
                            outcome = data
                        elif not self.is_cancelled:
                            await self._dispatch(spawn, name, data)
                    except (UnavailableError, OutcomeUnknownError):
                        raise
                    except BaseException:
                        await self.transport.mode.shield(self._send_cancel)
                        raise
        if outcome is None:
            raise outcome_unknown("the event stream ended before the run")
        return outcome

    async def _dispatch(self, spawn: Spawn, name: str, data: Any) -> None:
        """Passes an event to the application."""
        if name in ("line", "partial") and self.on_text and (text := data.get("rest", data["text"] + ("\n" if name == "line" else ""))):
            await self.transport.mode.resolve(self.on_text(text))
        if name == "line" and self.on_output:
            await self.transport.mode.resolve(self.on_output(data["text"]))
        elif name == "call" and not self.has_ended:
            self.has_called = True
            context = ToolContext(data["call_id"], execution_id=self.id, cancelled=self.calls_cancelled)
            await spawn(functools.partial(self._answer, self.path, data, context))

    async def _answer(self, path: str, call: Mapping[str, Any], context: ToolContext) -> None:
        try:
            if not await answer(self.transport, self.tools, path, call, context):
                # If the run has timed out, the calls that are still buffered must not start.
                self.has_ended = (await self.transport.get(path))["status"] not in UNFINISHED
        except Error as error:
            raise outcome_unknown(f"{call['tool']} ran, but its result was not delivered: {error}") from error

    async def _recover(self) -> Any:
        try:
            while (outcome := await self.transport.get(self.path, wait=POLL_SECS))["status"] in UNFINISHED:
                pass
        except Error as error:
            raise outcome_unknown(f"the run was interrupted, and was not repeated because it may have had effects: {error}") from error
        return outcome

    async def _cancel(self) -> None:
        self.is_cancelled = True
        deadline = Deadline(CANCEL_SECS_MAX)
        while self.is_starting and not deadline.has_passed():
            await self.transport.mode.sleep(START_POLL_SECS)
        await self._send_cancel()
        # If a function returned any earlier, the code could continue with its result.
        self.calls_cancelled.set()

    async def _send_cancel(self) -> None:
        """Must precede closing the stream, which only fails the open calls: the code would continue, and be committed."""
        if self.path and self.path != self.cancelled_path:
            with contextlib.suppress(Error):
                async with self.transport.open("POST", f"{self.path}/cancel", timeout=httpx.Timeout(CANCEL_SECS_MAX)):
                    self.cancelled_path = self.path
