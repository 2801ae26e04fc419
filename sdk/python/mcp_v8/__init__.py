"""Client for mcp-v8, a durable JavaScript, Python and shell sandbox for AI agents. Start with `local` or `connect`."""

from ._agents import Agent
from ._client import Client, connect, connect_async, local, local_async
from ._code_tool import CodeTool
from ._description import describe
from ._forward import Forward
from ._modes import Async
from ._reply import Reply
from ._sessions import Session
from ._tasks import Task
from ._tool_context import ToolContext
from ._tools import Tool
from ._worker import Worker
from .errors import (
    AccessError,
    ApiError,
    CertificateError,
    ConflictError,
    ConversionError,
    Error,
    InvalidRequestError,
    NotFoundError,
    OutcomeUnknownError,
    RunError,
    UnavailableError,
)
from .models import Run, RunWarning

AsyncAgent = Agent[Async]
AsyncClient = Client[Async]
AsyncCodeTool = CodeTool[Async]
AsyncSession = Session[Async]
AsyncTask = Task[Async]
AsyncWorker = Worker[Async]

__all__ = [
    "AccessError",
    "Agent",
    "ApiError",
    "AsyncAgent",
    "AsyncClient",
    "AsyncCodeTool",
    "AsyncSession",
    "AsyncTask",
    "AsyncWorker",
    "CertificateError",
    "Client",
    "CodeTool",
    "ConflictError",
    "ConversionError",
    "Error",
    "Forward",
    "InvalidRequestError",
    "NotFoundError",
    "OutcomeUnknownError",
    "Reply",
    "Run",
    "RunError",
    "RunWarning",
    "Session",
    "Task",
    "Tool",
    "ToolContext",
    "UnavailableError",
    "Worker",
    "connect",
    "connect_async",
    "describe",
    "local",
    "local_async",
]
