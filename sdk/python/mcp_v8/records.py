"""The parts of responses that are plain dictionaries."""

from typing import Any, NotRequired

from typing_extensions import TypedDict


class CallRecord(TypedDict):
    method: str
    host: str
    status: NotRequired[int | None]
    error: NotRequired[str | None]
    duration_ms: int
    bytes_sent: int
    bytes_received: int


class ChangedFile(TypedDict):
    path: str
    bytes: int
    url: NotRequired[str | None]


class KeptProcess(TypedDict):
    pid: int
    name: str
    ports: list[int]


class Picture(TypedDict):
    media_type: str
    base64: str


class LimitOverrides(TypedDict):
    timeout_ms: NotRequired[int | None]
    heap_mb: NotRequired[int | None]
    array_buffer_mb: NotRequired[int | None]
    memory_mb: NotRequired[int | None]
    stack_kb: NotRequired[int | None]
    result_bytes: NotRequired[int | None]
    output_bytes: NotRequired[int | None]


class WaitingClientCall(TypedDict):
    call_id: str
    tool: str
    state: str
    attempt: int


class FailedAttempt(TypedDict):
    attempt: int
    node: NotRequired[str | None]
    started_at: str
    finished_at: str
    code: str
    message: str


class ScheduledRun(TypedDict):
    task_id: str
    status: str
    run_at: str
    finished_at: NotRequired[str | None]
    duration_ms: NotRequired[int | None]
    result_text: NotRequired[str | None]
    error: NotRequired[str | None]


class Skipped(TypedDict):
    count: int
    last_at: str
    code: str


class ForkOrigin(TypedDict):
    agent_id: str
    turn: int


class TokenUsage(TypedDict):
    input_tokens: NotRequired[int]
    cache_read_tokens: NotRequired[int]
    cache_write_tokens: NotRequired[int]
    output_tokens: NotRequired[int]


class AgentWarning(TypedDict):
    code: str
    message: str
    configuration: NotRequired[str | None]


class AgentOutput(TypedDict):
    turn: int
    call_id: str
    offset: int
    text: str


class AgentToolCall(TypedDict):
    id: str
    name: str
    input: Any
