"""The code tool for LangGraph and deepagents. Code that waits for a person interrupts the graph."""

import contextlib
from collections.abc import Mapping
from typing import Any

from langchain_core.messages import AIMessage
from langchain_core.tools import BaseTool, StructuredTool, ToolException
from langgraph.config import get_config
from langgraph.constants import CONFIG_KEY_CHECKPOINTER
from langgraph.prebuilt import ToolRuntime
from langgraph.runtime import ExecutionInfo, get_runtime
from langgraph.types import interrupt
from pydantic import BaseModel

from ._cancellation import run_in_thread
from ._client import Client
from ._code_task import DECISIONS_USAGE, UnknownApprovalError, are_decisions
from ._code_tool import WAIT_SECS, CodeTool
from ._execution import OnOutput
from ._langgraph_isolation import without_replay
from ._modes import Sync, finish
from ._reply import Reply
from ._sessions import Session

RESUME_USAGE = f'resume with {{"decisions": {{...}}}}; {DECISIONS_USAGE}'
Content = str | list[dict[str, str]]


class Arguments(BaseModel):
    code: str


def code_tool(
    session: Session,
    *,
    name: str | None = None,
    approver: Client | None = None,
    durable: bool | None = None,
    wait_secs: float = WAIT_SECS,
    on_output: OnOutput = None,
) -> BaseTool:
    """Returns a tool with which a model runs code in the session. The options are those of `CodeTool`.

    Code that waits interrupts the graph with `Reply.request`. Continue it with
    `Command(resume={"decisions": {approval_id: True}})`. A tool message's artifact has the files that the code returned.
    """
    if not isinstance(session._mode, Sync):
        raise TypeError("this adapter takes a blocking session, also for ainvoke; use connect() or local()")
    tool = CodeTool(session, approver=approver, durable=durable, wait_secs=wait_secs)

    # LangChain injects only a parameter of exactly this type, and only in a ToolNode.
    def run_code(code: str, runtime: ToolRuntime = None) -> tuple[Content, Any]:  # type: ignore[assignment, unused-ignore]
        execution = _execution()
        reply = _GraphCall(tool, code, execution, runtime).run(on_output) if execution else tool.run(code, on_output=on_output)
        if reply.is_error:
            raise ToolException(reply.text)
        return _content(reply), {"files": reply.files} if reply.files else None

    async def run_code_async(code: str, runtime: ToolRuntime = None) -> tuple[Content, Any]:  # type: ignore[assignment, unused-ignore]
        return await run_in_thread(lambda: run_code(code, runtime))

    return StructuredTool(
        func=run_code,
        coroutine=run_code_async,
        name=name or tool.name,
        description=tool.describe(),
        args_schema=Arguments,
        response_format="content_and_artifact",
        handle_tool_error=True,
    )


def current_step() -> str | None:
    """Identifies the graph's current step, in which parallel tool calls run."""
    execution = _execution()
    return execution.checkpoint_id if execution else None


class _GraphCall:
    """One tool call in a graph. After each interrupt, LangGraph runs it again from the start with all earlier answers."""

    def __init__(self, tool: CodeTool, code: str, execution: ExecutionInfo, runtime: ToolRuntime | None) -> None:
        self.tool = tool
        self.code = code
        self.execution = execution
        self.runtime = runtime
        self.call_id = runtime.tool_call_id if runtime else None

    def run(self, on_output: OnOutput) -> Reply:
        is_durable = finish(self.tool._is_durable())
        if is_durable and not self.call_id:
            raise RuntimeError("code that can wait for approval needs its tool call's id; run this tool in a ToolNode, or use CodeTool")
        request = self._last_request() if is_durable else None
        while True:
            answer = interrupt(request) if request else {"decisions": {}}
            decisions = answer.get("decisions") if isinstance(answer, Mapping) else None
            # LangGraph would replay an invalid answer forever if it raised an error, so it gets another interrupt.
            is_valid = are_decisions(decisions)
            problem = None if is_valid else RESUME_USAGE
            with self.tool._lock.threads, without_replay() if is_durable else contextlib.nullcontext():
                if request:
                    try:
                        reply = self.tool.resume(request["task_id"], decisions if is_valid else None, on_output=on_output)
                    except UnknownApprovalError as error:
                        problem = str(error)
                        reply = self.tool.resume(request["task_id"], on_output=on_output)
                else:
                    reply = self.tool.run(self.code, key=self.call_id, turn=self._turn(), on_output=on_output)
                if not reply.waiting:
                    if request:
                        self.tool._lock.paused_step = None
                    return reply
                self.tool._lock.paused_step = self.execution.checkpoint_id
            request = {**reply.request, "tool_call_id": self.call_id, **({"error": problem} if problem else {})}

    def _turn(self) -> str:
        """Prefers the id of the model's message, because `update_state` gives a paused graph a new checkpoint."""
        state = self.runtime.state if self.runtime else None
        messages = state.get("messages", []) if isinstance(state, Mapping) else getattr(state, "messages", [])
        response = next((message for message in reversed(messages) if isinstance(message, AIMessage)), None)
        if self.execution.thread_id and response and response.id:
            return f"{self.execution.thread_id} {response.id}"
        return str(self.execution.checkpoint_id)

    def _last_request(self) -> dict[str, Any] | None:
        """Reads this call's last interrupt. Without it, code whose task has expired would start again."""
        checkpointer = get_config()["configurable"].get(CONFIG_KEY_CHECKPOINTER)
        if not checkpointer:
            return None
        execution = self.execution
        namespace = execution.checkpoint_ns.rpartition("|")[0]
        address = {"thread_id": execution.thread_id, "checkpoint_ns": namespace, "checkpoint_id": execution.checkpoint_id}
        try:
            checkpoint = checkpointer.get_tuple({"configurable": address})
        except NotImplementedError:
            # The checkpointer is only asynchronous. `CodeTool.run` still finds a task that has not expired.
            return None
        for _, channel, interrupts in (checkpoint and checkpoint.pending_writes) or ():
            for item in interrupts if channel == "__interrupt__" else ():
                if isinstance(item.value, dict) and item.value.get("tool_call_id") == self.call_id and "approvals" in item.value:
                    return item.value
        return None


def _execution() -> ExecutionInfo | None:
    try:
        runtime: Any = get_runtime()
    except (KeyError, RuntimeError):
        # The caller is not in a graph.
        return None
    return runtime.execution_info if runtime else None


def _content(reply: Reply) -> Content:
    images = [{"type": "image", "mime_type": image.media_type, "base64": image.base64} for image in reply.images]
    return [{"type": "text", "text": reply.text}, *images] if images else reply.text
