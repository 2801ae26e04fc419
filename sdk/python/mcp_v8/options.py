"""Keyword arguments. Each is the request field of the same name in the HTTP API."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any, Literal

from typing_extensions import TypedDict

# The default language of a session's handle. The server does not store it.
SessionLanguage = Literal["auto", "javascript", "typescript", "python"]


class Allowlists(TypedDict, total=False):
    allow_net: list[str]
    allow_tools: list[str]


class Limits(Allowlists, total=False):
    timeout_ms: int | None
    heap_mb: int
    array_buffer_mb: int
    memory_mb: int
    stack_kb: int
    result_bytes: int
    output_bytes: int


class CodeOptions(Limits, total=False):
    language: Literal["auto", "javascript", "typescript", "bash", "python"]
    input: Any
    files: Mapping[str, str | bytes]
    heap: str


class RunOptions(CodeOptions, total=False):
    template: str
    return_files: list[str]
    idempotency_key: str
    separate_output: bool


class CommandOptions(RunOptions, total=False):
    stdin: str | bytes | None
    env: Mapping[str, str] | None
    cwd: str | None
    keep_processes: bool


class TaskOptions(CommandOptions, total=False):
    name: str
    labels: dict[str, str]
    run_at: datetime | str
    delay_ms: int
    cron: str
    time_zone: str
    late_ms_max: int
    overlap: Literal["allow", "skip"]
    deadline: str
    retries: int
    backoff_ms: int
    backoff_ms_max: int


class TemplateOptions(CodeOptions, total=False):
    description: str
    shared: bool
    if_version: int


class SessionOptions(Allowlists, total=False):
    template: str
    heap: str
    labels: dict[str, str]
    idle_secs: int
    persist_tmp: bool
    idempotency_key: str


class Budget(TypedDict, total=False):
    turns: int
    tokens: int
    usd: float


class AgentImage(TypedDict):
    base64: str


class AgentOptions(Limits, total=False):
    images: list[AgentImage]
    project: str
    template: str
    model: str
    title: str
    budget: Budget
    idempotency_key: str
