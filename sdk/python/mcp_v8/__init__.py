"""Client for mcp-v8, a durable JavaScript and shell sandbox for AI agents. Start with `local` or `connect`."""

from ._agents import Agent
from ._client import Client, connect, connect_async, local, local_async
from ._code_tool import describe
from ._modes import Async
from ._sessions import Session
from ._tasks import Task
from ._tools import Tool
from .errors import (
    AccessError,
    ApiError,
    ConflictError,
    Error,
    InvalidRequestError,
    NotFoundError,
    OutcomeUnknownError,
    RunError,
    UnavailableError,
)
from .models import Run

AsyncAgent = Agent[Async]
AsyncClient = Client[Async]
AsyncSession = Session[Async]
AsyncTask = Task[Async]

__all__ = [
    "AccessError",
    "Agent",
    "ApiError",
    "AsyncAgent",
    "AsyncClient",
    "AsyncSession",
    "AsyncTask",
    "Client",
    "ConflictError",
    "Error",
    "InvalidRequestError",
    "NotFoundError",
    "OutcomeUnknownError",
    "Run",
    "RunError",
    "Session",
    "Task",
    "Tool",
    "UnavailableError",
    "connect",
    "connect_async",
    "describe",
    "local",
    "local_async",
]
