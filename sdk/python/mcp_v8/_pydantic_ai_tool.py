"""The code tool for Pydantic AI. Code that waits for a person defers its tool call.

Pydantic AI approves a tool call as a whole, but one call's code can ask many times. So each deferral is recorded in the
metadata of the model's response, and an answer applies only to the approvals that the resumed history has recorded.
"""

import dataclasses
import logging
from collections.abc import Mapping, Sequence
from typing import Any, NotRequired, TypedDict

from pydantic_ai import ApprovalRequired, RunContext, Tool, ToolDefinition, UserError
from pydantic_ai.messages import BinaryContent, ModelMessage, ModelRequest, ModelRequestPart, ModelResponse, ToolReturn, ToolReturnPart

from ._client import Client
from ._code_task import UnknownApprovalError
from ._code_tool import WAIT_SECS, CodeTool
from ._execution import OnOutput
from ._modes import Async
from ._reply import Reply
from ._sessions import Session

METADATA_KEY = "mcp_v8"
# Code could ask again after each denial.
DENIALS_MAX = 20
LATE_DENIAL = "The denial had no effect, because its request had already been answered."
AMBIGUOUS_APPROVAL = "task %s has asked more than once, so a repeated True would approve its next call; pass `decisions` as metadata"
logger = logging.getLogger("mcp_v8")


class Deferral(TypedDict):
    task_id: str
    code: str
    approval_ids: list[str]
    # Histories that applications stored with 0.5.0 lack these.
    question_ids: NotRequired[list[str]]
    request_times: NotRequired[list[float]]
    has_asked_before: NotRequired[bool]


def code_tool(
    session: Session[Async],
    *,
    name: str | None = None,
    approver: Client[Async] | None = None,
    durable: bool | None = None,
    wait_secs: float = WAIT_SECS,
    on_output: OnOutput = None,
    require_decisions: bool = True,
) -> Tool[Any]:
    """Returns a tool with which a model runs code in the session. The options are those of `CodeTool`.

    Code that waits raises `ApprovalRequired` with `Reply.request` as its metadata. An approval of the tool call must name
    those calls in its metadata's `decisions`, because a copy of a bare `True` could approve the code's next call. With
    `require_decisions=False`, a bare `True` approves all of them. A denial also denies the code's later calls.
    """
    if not isinstance(session._mode, Async):
        raise TypeError("this adapter takes an asynchronous session; use connect_async() or local_async()")
    tool = CodeTool(session, approver=approver, durable=durable, wait_secs=wait_secs)
    tool_name = name or tool.name

    async def run_code(context: RunContext[Any], code: str) -> Any:
        reply = await _run(tool, context, code, on_output, require_decisions)
        if reply.waiting:
            _record(context, code, reply)
            raise ApprovalRequired(metadata=reply.request)
        return ToolReturn(_content(reply), metadata=_metadata(reply))

    async def prepare(context: RunContext[Any], definition: ToolDefinition) -> ToolDefinition:
        # Pydantic AI does not call a denied tool, so this is the only chance to continue its code.
        if context.messages and isinstance(request := context.messages[-1], ModelRequest):
            deferrals = _deferrals(_last_response(context.messages))
            if deferrals:
                request.parts = [await _finish_denied(tool, tool_name, deferrals, part, on_output) for part in request.parts]
        return dataclasses.replace(definition, description=await tool.describe())

    return Tool(run_code, name=tool_name, description="Runs code in a sandbox.", prepare=prepare, sequential=True)


async def _run(tool: CodeTool[Async], context: RunContext[Any], code: str, on_output: OnOutput, require_decisions: bool) -> Reply:
    response = _last_response(context.messages)
    call_id = context.tool_call_id
    if not (response and call_id):
        return await tool.run(code, on_output=on_output)
    if deferral := _deferrals(response).get(call_id):
        if code != deferral["code"]:
            raise UserError("the code has already started, so override_args can't change it; deny the call instead")
        if require_decisions and context.tool_call_approved and "decisions" not in (context.tool_call_metadata or {}):
            raise UserError('the answer names no call, so nothing was approved; pass metadata={tool_call_id: {"decisions": {...}}}')
        try:
            return await tool.resume(deferral["task_id"], _decisions(context, deferral), on_output=on_output)
        except UnknownApprovalError as error:
            raise UserError(str(error)) from None
    turn = f"{response.run_id} {response.timestamp.timestamp()}"
    if context.tool_call_approved and await tool._find(code, call_id) and not await tool._find(code, call_id, turn):
        raise UserError("the history lacks the metadata of the deferred call, whose code would run twice; resume with all_messages()")
    return await tool.run(code, key=call_id, turn=turn, on_output=on_output)


def _decisions(context: RunContext[Any], deferral: Deferral) -> Any:
    metadata = context.tool_call_metadata or {}
    if "decisions" in metadata:
        return metadata["decisions"]
    approval_ids = deferral["approval_ids"]
    # Ignoring misplaced decisions would approve the calls that they deny.
    if any(isinstance(part, Mapping) and part.keys() & approval_ids for part in (metadata, *metadata.values())):
        raise UserError('the answer has approval ids outside `decisions`; pass metadata={tool_call_id: {"decisions": {...}}}')
    if "task_id" in metadata and "approvals" in metadata:
        # The answer quotes the request that the person saw, which may be older than the history.
        approval_ids = [approval["approval_id"] for approval in metadata["approvals"]]
    elif context.tool_call_approved and deferral.get("has_asked_before"):
        # All requests share the tool call's id, so this answer looks exactly like a copy of the previous one.
        logger.warning(AMBIGUOUS_APPROVAL, deferral["task_id"])
    return dict.fromkeys(approval_ids, True) if context.tool_call_approved else {}


async def _finish_denied(
    tool: CodeTool[Async], name: str, deferrals: dict[str, Deferral], part: ModelRequestPart, on_output: OnOutput
) -> ModelRequestPart:
    """Replaces a denial with the code's reply, from which the model learns what the code had already done."""
    if not (isinstance(part, ToolReturnPart) and part.tool_name == name and part.outcome == "denied" and part.tool_call_id in deferrals):
        return part
    reply = await _deny(tool, deferrals[part.tool_call_id], str(part.content), on_output)
    return ToolReturnPart(name, _content(reply), part.tool_call_id, metadata=_metadata(reply))


async def _deny(tool: CodeTool[Async], deferral: Deferral, reason: str, on_output: OnOutput) -> Reply:
    task_id, approval_ids = deferral["task_id"], deferral["approval_ids"]
    task = tool._task(task_id)
    waiting = (await task.info()).waiting
    open_ids = {approval.approval_id for approval in waiting.approvals} | {signal.id for signal in waiting.signals}
    shown_ids = {*approval_ids, *deferral.get("question_ids", ())}
    if shown_ids and shown_ids.isdisjoint(open_ids):
        reply = await tool.resume(task_id, on_output=on_output)
        if not reply.waiting:
            return reply
        # A denial of an approved call is stale, and someone may be deciding what the code waits for now.
        if not await task.was_denied(deferral.get("request_times", ())):
            return dataclasses.replace(reply, text=f"{LATE_DENIAL} {reply.text}")
    for _ in range(DENIALS_MAX):
        reply = await tool.resume(task_id, dict.fromkeys(approval_ids, reason), on_output=on_output)
        approval_ids = [approval.approval_id for approval in reply.approvals]
        if not approval_ids:
            break
    return await task.abort("it still waited for a person after its calls were denied") if reply.waiting else reply


def _last_response(messages: Sequence[ModelMessage]) -> ModelResponse | None:
    return next((message for message in reversed(messages) if isinstance(message, ModelResponse)), None)


def _deferrals(response: ModelResponse | None) -> dict[str, Deferral]:
    return dict(response.metadata.get(METADATA_KEY, {})) if response and response.metadata else {}


def _record(context: RunContext[Any], code: str, reply: Reply) -> None:
    response = _last_response(context.messages)
    if response and context.tool_call_id:
        deferral = Deferral(task_id=reply.task_id, code=code, approval_ids=[approval.approval_id for approval in reply.approvals])
        deferral["question_ids"] = [question.id for question in reply.questions]
        deferral["request_times"] = [approval.requested_at.timestamp() for approval in reply.approvals]
        deferral["has_asked_before"] = context.tool_call_id in _deferrals(response)
        metadata = {**(response.metadata or {}), METADATA_KEY: {**_deferrals(response), context.tool_call_id: deferral}}
        # An earlier run's history may share the response, and must keep its own record.
        recorded = dataclasses.replace(response, metadata=metadata)
        context.messages[:] = [recorded if message is response else message for message in context.messages]


def _content(reply: Reply) -> str | list[str | BinaryContent]:
    images = [BinaryContent(image.data, media_type=image.media_type) for image in reply.images]
    return [reply.text, *images] if images else reply.text


def _metadata(reply: Reply) -> dict[str, Any] | None:
    return {"files": reply.files} if reply.files else None
