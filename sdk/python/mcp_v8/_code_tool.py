"""The tool with which a model runs code, for any framework."""

import hashlib
import json
import logging
import weakref
from typing import Any

from ._client import Client
from ._code_task import APPROVER_HINT, DECISIONS_USAGE, CodeTask, Decisions, are_decisions
from ._description import Description, fetch_description
from ._execution import Execution, OnOutput
from ._modes import Mode, operation
from ._reply import Reply, run_reply
from ._session_lock import session_lock
from ._sessions import Session
from ._task_call import TaskCall
from ._task_output import OutputReader
from ._tools import declarations
from ._transport import Handle, Transport, segment, with_key
from .errors import ConflictError, InvalidRequestError
from .models import TaskInfo

WAIT_SECS = 600
OUTPUT_OFFSETS_MAX = 1000
INTERRUPTED = "The code was interrupted, and was not run again. Its calls may have taken effect, so check them before you repeat any."
NOT_RUN = "This call was not run, because other code in the session was waiting for a person. Repeat it once you have that code's result."
logger = logging.getLogger("mcp_v8")
_checked_clients: weakref.WeakSet[Transport[Any]] = weakref.WeakSet()


class CodeTool(Handle[Mode]):
    """Runs a model's code in a session, in that handle's language, and returns replies that are made for a model.

    If the tool is `durable`, code runs as a task, which can wait for approvals. By default it is if any call may need
    one. `approver` is the client that sends decisions, because a task's author cannot; a local node needs none. A task
    is cancelled if it neither ends nor asks a person within `wait_secs`.
    """

    def __init__(
        self, session: Session[Mode], *, approver: Client[Mode] | None = None, durable: bool | None = None, wait_secs: float = WAIT_SECS
    ) -> None:
        if approver and type(approver._mode) is not type(session._mode):
            raise TypeError("the session and the approver must both be blocking, or both be asynchronous")
        if not wait_secs > 0:
            raise ValueError(f"wait_secs must be positive, but is {wait_secs}")
        super().__init__(session._transport)
        self.session = session
        self.name = "run_python" if session.language == "python" else "run_js"
        self._approver = (approver or session)._transport
        self._durable = durable
        self._wait_secs = wait_secs
        self._lock = session_lock(session.id)
        self._description: Description | None = None
        # By task: how much of its output has been delivered.
        self._output_offsets: dict[str, int] = {}

    @operation
    async def describe(self) -> str:
        """Tells a model what code can do in the session. Only the first use makes a request."""
        return (await self._described()).text

    @operation
    async def run(self, code: str, *, key: str | None = None, turn: str = "", on_output: OnOutput = None) -> Reply:
        """Runs code until it ends or waits for a person.

        `turn` identifies the model's response among all conversations, and `key` the tool call within it. Repeating a
        call with a key continues it, and does not run the code again. While code waits, the other calls of its turn
        are refused, so that the session gets its variables and files. `on_output` gets the console output line by line.
        """
        idempotency_key = None if key is None else _digest(self.session.id, turn, key, code)
        fields = {"code": code, "language": self.session.language, **self.session._scope, "idempotency_key": idempotency_key}
        try:
            async with self._lock.hold(self._mode):
                if await self._is_durable():
                    return await self._run_task(fields, key, turn, on_output)
                return run_reply(await Execution(self._transport, fields, self.session.tools, on_output).run(check=False, safe=False))
        except ConflictError as error:
            # Every repeat gets this error, so raising it would block a stored conversation.
            if error.code == "run_interrupted":
                return Reply(INTERRUPTED, is_error=True)
            if error.code == "session_waiting":
                return Reply(NOT_RUN, is_error=True)
            raise
        except InvalidRequestError as error:
            # The model can correct code that is empty or too long.
            if error.code in ("code_too_large", "body_too_large") or error.problem.get("field") == "code":
                return Reply(str(error), is_error=True)
            raise

    @operation
    async def resume(self, task_id: str, decisions: Decisions | None = None, *, on_output: OnOutput = None) -> Reply:
        """Continues code that waits, in any process. Pass no `decisions` if they were made elsewhere, as in the console.

        `decisions` maps an approval's id to True, to False, or to the reason for a denial. Closed approvals are ignored.
        An id that the task has never had raises ValueError, and nothing is decided. `on_output` gets only new lines.
        """
        if decisions is not None and not are_decisions(decisions):
            raise TypeError(DECISIONS_USAGE)
        async with self._lock.hold(self._mode):
            info = TaskInfo(**await self._transport.get(f"/api/tasks/{segment(task_id)}"))
            if info.labels.get("code_tool") != self.session.id:
                raise ValueError(f"task {task_id} was not started by a code tool in {self.session}; open the session that started it")
            await self._task(task_id).require_known(info, decisions or {})
            # Another process may have delivered the output up to an approval that is still open.
            is_deciding = any(approval.approval_id in (decisions or {}) for approval in info.waiting.approvals)

            async def attach() -> CodeTask[Mode]:
                return self._task(task_id, on_output, None if is_deciding else self._output_offsets.get(task_id))

            async def follow(task: CodeTask[Mode]) -> Reply:
                await task.read_output()
                await task.decide(info, decisions or {}, self._approver)
                return await self._advance(task)

            return await TaskCall(self._mode, is_repeatable=True).run(attach, follow)

    async def _described(self) -> Description:
        self._description = self._description or await fetch_description(self._transport, self.session)
        if self._description.needs_task and self._approver is self._transport:
            await _warn_of_missing_approver(self._transport)
        return self._description

    async def _is_durable(self) -> bool:
        if self._durable is not None:
            return self._durable
        # A flag may have been set since the description was fetched.
        return (await self._described()).needs_task or any(tool._needs_approval() for tool in self.session.tools.values())

    async def _run_task(self, fields: dict[str, Any], key: str | None, turn: str, on_output: OnOutput) -> Reply:
        # An idempotency key lasts for only a day.
        existing_id = None if key is None else await self._find(fields["code"], key, turn)
        if not existing_id:
            for other_id in await self._list(f"turn={_digest(turn)}", status="running"):
                if (await self._task(other_id).advance(self._wait_secs)).waiting:
                    return Reply(NOT_RUN, is_error=True)

        async def start() -> CodeTask[Mode]:
            labels = {"code_tool": self.session.id, "turn": _digest(turn), "call": _digest(key, fields["code"])}
            request = with_key({**fields, "labels": labels, "tools": declarations(self.session.tools)})
            task_id = existing_id or (await self._transport.post("/api/tasks", request))["task_id"]
            return self._task(task_id, on_output, self._output_offsets.get(task_id, 0))

        return await TaskCall(self._mode, is_repeatable=key is not None).run(start, self._advance)

    async def _advance(self, task: CodeTask[Mode]) -> Reply:
        self._output_offsets.pop(task.id, None)
        reply = await task.advance(self._wait_secs)
        if (reader := task.output_reader) and reader.offset is not None:
            await reader.flush()
            self._output_offsets[task.id] = reader.offset
            if len(self._output_offsets) > OUTPUT_OFFSETS_MAX:
                del self._output_offsets[next(iter(self._output_offsets))]
        return reply

    async def _find(self, code: str, key: str, turn: str | None = None) -> str | None:
        """Returns the task of a tool call, in one turn or in any."""
        labels = f"call={_digest(key, code)}" + ("" if turn is None else f",turn={_digest(turn)}")
        return next(iter(await self._list(labels)), None)

    async def _list(self, labels: str, status: str | None = None) -> list[str]:
        # One page covers the newest 10,000 tasks. Reading all pages would take seconds on a busy cluster.
        page = await self._transport.get("/api/tasks", labels=f"code_tool={self.session.id},{labels}", status=status)
        return [row["task_id"] for row in page["tasks"]]

    def _task(self, task_id: str, on_output: OnOutput = None, offset: int | None = None) -> CodeTask[Mode]:
        reader = OutputReader(self._transport, on_output, offset) if on_output else None
        return CodeTask(self._transport, task_id, self.session.tools, reader)


async def _warn_of_missing_approver(transport: Transport[Any]) -> None:
    """Warns once for each client. It is not an error, because all decisions may be made in the console."""
    if transport.local or transport in _checked_clients:
        return
    if (await transport.get("/api/me"))["proof"] != "anonymous":
        logger.warning("calls need approval, which this client cannot give; %s", APPROVER_HINT)
    _checked_clients.add(transport)


def _digest(*parts: str | None) -> str:
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:32]
