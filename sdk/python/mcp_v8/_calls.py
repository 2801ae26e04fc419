"""Answers a call that code makes to a tool."""

import asyncio
import functools
import inspect
import logging
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from typing import Any

import pydantic

from ._encoding import serialize, to_json
from ._parameters import ArgumentError, describe_rejection
from ._timeline import lacks_approval
from ._tool_context import ToolContext
from ._tools import Tool
from ._transport import JSON_CONTENT, POLL_TIMEOUT, Transport
from .errors import ApiError, InvalidRequestError

MESSAGE_CHARS_MAX = 4096
UNSENT = "the function ran, but its result can't be sent"
UNAPPROVED = "the call was not run: the tool now needs approval, which this code cannot request; make the call in new code"
logger = logging.getLogger("mcp_v8")


async def answer(
    transport: Transport[Any],
    tools: Mapping[str, Tool],
    parent: str,
    call: Mapping[str, Any],
    context: ToolContext,
    expired: threading.Event | None = None,
    /,
    **claim: str,
) -> bool:
    """Runs one call of the execution or task at the path `parent`. Returns whether its result was accepted.

    Setting `expired` ends the wait for the function, unless that blocks the calling thread.
    """

    async def post(body: bytes) -> bool:
        path = f"{parent}/calls/{call['call_id']}/result"
        receipt = await transport.post(path, body, headers=JSON_CONTENT, timeout=POLL_TIMEOUT)
        return bool(receipt["accepted"])

    async def post_error(message: str, **fields: bool) -> bool:
        return await post(serialize({**claim, **fields, "error": message[:MESSAGE_CHARS_MAX].encode(errors="replace").decode()}))

    try:
        await _authorize(transport, tools[call["tool"]], parent, context)
        function = _bind(tools[call["tool"]], call["arguments"], context)
        invoke = _invoke_async if inspect.iscoroutinefunction(function) else _invoke
        body = await transport.mode.call(functools.partial(invoke, function, claim), expired)
    except _RejectedCallError as error:
        return await post_error(str(error), invalid_arguments=True)
    except (Exception, asyncio.CancelledError) as error:
        # A function that awaits a cancelled future has failed, although its call was not cancelled.
        if isinstance(error, asyncio.CancelledError) and _is_cancelling():
            raise
        logger.info("tool %s failed", call["tool"], exc_info=True)
        return await post_error(str(error) if isinstance(error, _ResultError) else _describe(error))
    try:
        return await post(body)
    except InvalidRequestError as error:
        return await post_error(f"{UNSENT}: {error}")


class _ResultError(Exception):
    """A function has returned, but its result has no JSON form."""


class _RejectedCallError(Exception):
    """The arguments are invalid. Unlike a `ValidationError` from the function, this means that nothing has run."""


async def _authorize(transport: Transport[Any], tool: Tool, parent: str, context: ToolContext) -> None:
    """The node applies the declarations with which the code started, and the tool may have changed since."""
    if not tool._needs_approval():
        return
    try:
        if not context.task_id or await lacks_approval(transport, parent, tool.name, context.call_id):
            raise PermissionError(UNAPPROVED)
    except ApiError as error:
        raise PermissionError(f"the call was not run, because its approval could not be read: {error}") from error
    if context.cancelled.is_set():
        raise PermissionError("the call was not run, because its code was cancelled")


def _bind(tool: Tool, arguments: Any, context: ToolContext) -> Callable[[], Any]:
    try:
        function = tool.bind(arguments)
    except (ArgumentError, pydantic.ValidationError) as error:
        raise _RejectedCallError(describe_rejection(error)) from error
    return functools.partial(function, **{tool._context_name: context}) if tool._context_name else function


def _invoke(function: Callable[[], Any], claim: Mapping[str, str]) -> bytes | Awaitable[bytes]:
    """Encodes the result on the function's thread, because a generator may block and a cursor may be bound to it."""
    result = function()
    if inspect.isawaitable(result) or isinstance(result, AsyncIterator):
        return _invoke_async(lambda: result, claim)
    return _result_body(result, claim)


async def _invoke_async(function: Callable[[], Any], claim: Mapping[str, str]) -> bytes:
    result = function()
    if inspect.isawaitable(result):
        result = await result
    if isinstance(result, AsyncIterator):
        result = [item async for item in result]
    return _result_body(result, claim)


def _result_body(result: Any, claim: Mapping[str, str]) -> bytes:
    try:
        # This also runs the body of a generator, which can raise anything.
        return serialize({**claim, "result": to_json(result, "result")})
    except Exception as error:
        raise _ResultError(f"{UNSENT}: {_describe(error)}") from error


def _is_cancelling() -> bool:
    try:
        task = asyncio.current_task()
    except RuntimeError:
        return False
    return task is not None and task.cancelling() > 0


def _describe(error: BaseException) -> str:
    # The message of a group only counts its members.
    members = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
    return "\n".join([f"{type(error).__name__}: {error}", *map(_describe, members)])
