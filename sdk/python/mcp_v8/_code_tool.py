"""The tool with which a model runs code, for any framework."""

import hashlib
import json
from typing import Any

from ._client import Client
from ._code_task import DECISIONS_USAGE, CodeTask, Decisions, are_decisions
from ._description import Description, fetch_description
from ._execution import Execution
from ._modes import Mode, operation
from ._reply import Reply, run_reply
from ._session_lock import session_lock
from ._sessions import Session
from ._tools import declarations
from ._transport import Handle, segment, with_key
from .errors import ConflictError, InvalidRequestError
from .models import TaskInfo

WAIT_SECS = 600
INTERRUPTED = "The code was interrupted, and was not run again. Its calls may have taken effect, so check them before you repeat any."
NOT_RUN = "This call was not run, because other code in the session was waiting for a person. Repeat it once you have that code's result."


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

    @operation
    async def describe(self) -> str:
        """Tells a model what code can do in the session. Only the first use makes a request."""
        return (await self._described()).text

    @operation
    async def run(self, code: str, *, key: str | None = None, turn: str = "") -> Reply:
        """Runs code until it ends or waits for a person.

        `turn` identifies the model's response among all conversations, and `key` the tool call within it. Repeating a
        call with a key continues it, and does not run the code again. While code waits, the other calls of its turn
        are refused, so that the session gets its variables and files.
        """
        idempotency_key = None if key is None else _digest(self.session.id, turn, key, code)
        fields = {"code": code, "language": self.session.language, **self.session._scope, "idempotency_key": idempotency_key}
        try:
            async with self._lock.hold(self._mode):
                if await self._is_durable():
                    return await self._run_task(fields, key, turn)
                return run_reply(await Execution(self._transport, fields, self.session.tools, None).run(check=False, safe=False))
        except ConflictError as error:
            # Every repeat gets this error, so raising it would block a stored conversation.
            if error.code == "run_interrupted":
                return Reply(INTERRUPTED, is_error=True)
            raise
        except InvalidRequestError as error:
            # The model can correct code that is empty or too long.
            if error.code in ("code_too_large", "body_too_large") or error.problem.get("field") == "code":
                return Reply(str(error), is_error=True)
            raise

    @operation
    async def resume(self, task_id: str, decisions: Decisions | None = None) -> Reply:
        """Continues code that waits, in any process. Pass no `decisions` if they were made elsewhere, as in the console.

        `decisions` maps an approval's id to True, to False, or to the reason for a denial. Closed approvals are ignored.
        """
        if decisions is not None and not are_decisions(decisions):
            raise TypeError(DECISIONS_USAGE)
        async with self._lock.hold(self._mode):
            info = TaskInfo(**await self._transport.get(f"/api/tasks/{segment(task_id)}"))
            if info.labels.get("code_tool") != self.session.id:
                raise ValueError(f"task {task_id} was not started by a code tool in {self.session}; open the session that started it")
            task = self._task(task_id)
            await task.decide(info, decisions or {}, self._approver)
            return await task.advance(self._wait_secs)

    async def _described(self) -> Description:
        self._description = self._description or await fetch_description(self._transport, self.session)
        return self._description

    async def _is_durable(self) -> bool:
        return (await self._described()).needs_task if self._durable is None else self._durable

    async def _run_task(self, fields: dict[str, Any], key: str | None, turn: str) -> Reply:
        # An idempotency key lasts for only a day.
        if key is not None and (task_id := await self._find(fields["code"], key, turn)):
            return await self._task(task_id).advance(self._wait_secs)
        for task_id in await self._list(f"turn={_digest(turn)}", status="running"):
            if (await self._task(task_id).advance(self._wait_secs)).waiting:
                return Reply(NOT_RUN, is_error=True)
        labels = {"code_tool": self.session.id, "turn": _digest(turn), "call": _digest(key, fields["code"])}
        request = with_key({**fields, "labels": labels, "tools": declarations(self.session.tools)})
        task = self._task((await self._transport.post("/api/tasks", request))["task_id"])
        try:
            return await task.advance(self._wait_secs)
        except BaseException as error:
            # As for a run, an interruption stops the code. After a failure, a caller with a key can continue it.
            if key is None or not isinstance(error, Exception):
                await self._mode.shield(task.abandon)
            raise

    async def _find(self, code: str, key: str, turn: str | None = None) -> str | None:
        """Returns the task of a tool call, in one turn or in any."""
        labels = f"call={_digest(key, code)}" + ("" if turn is None else f",turn={_digest(turn)}")
        return next(iter(await self._list(labels)), None)

    async def _list(self, labels: str, status: str | None = None) -> list[str]:
        # One page covers the newest 10,000 tasks. Reading all pages would take seconds on a busy cluster.
        page = await self._transport.get("/api/tasks", labels=f"code_tool={self.session.id},{labels}", status=status)
        return [row["task_id"] for row in page["tasks"]]

    def _task(self, task_id: str) -> CodeTask[Mode]:
        return CodeTask(self._transport, task_id, self.session.tools)


def _digest(*parts: str | None) -> str:
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:32]
