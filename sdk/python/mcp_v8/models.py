"""Responses. The fields that a newer server adds are untyped attributes."""

import base64
import re
import warnings
from datetime import datetime
from typing import Annotated, Any

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, model_validator

from .options import Budget
from .records import (
    AgentOutput,
    AgentToolCall,
    AgentWarning,
    CallRecord,
    ChangedFile,
    FailedAttempt,
    ForkOrigin,
    KeptProcess,
    LimitOverrides,
    Picture,
    ScheduledRun,
    Skipped,
    TokenUsage,
    WaitingClientCall,
)

Contents = Annotated[bytes, BeforeValidator(lambda data: base64.b64decode(data["base64"]) if isinstance(data, dict) else data)]
PYTHON_FRAME = re.compile(r'^[ |]+File "', re.MULTILINE)
# A line of a stack trace, without the punctuation that separates it from the error's properties.
STACK_FRAME = re.compile(r"\n +(?:at |\.\.\. \d+ lines matching ).*?(?=(?: {|,)?$)", re.MULTILINE)


class Model(BaseModel):
    model_config = ConfigDict(extra="allow", frozen=True, defer_build=True, serialize_by_alias=True)


class Image(Model):
    media_type: str
    base64: str

    @property
    def data(self) -> bytes:
        return base64.b64decode(self.base64)


class Purged(Model):
    sessions: int
    heaps: int
    freed_bytes: int
    retained_heaps: int


class RunWarning(UserWarning):
    """The server's warning about a value that is returned without its `Run`, for example that JSON lost part of it."""


class Failure(Model):
    """Why a run did not complete."""

    code: str
    name: str
    message: str
    stack: str | None = None
    line: int | None = None
    column: int | None = None
    hint: str | None = None

    def __str__(self) -> str:
        line = f" (line {self.line})" if self.line else ""
        hint = f"\n{self.hint}" if self.hint else ""
        return f"{self.name}: {self.message}{line}{self._properties()}{hint}"

    def _properties(self) -> str:
        """Returns the error's causes and its own fields, which follow the frames in `stack`."""
        if PYTHON_FRAME.search(self.stack or "") and not STACK_FRAME.search(self.stack or ""):
            return ""
        after_message = (self.stack or "").split(f": {self.message}", 1)[-1] if self.message else self.stack or ""
        _, brace, properties = STACK_FRAME.sub("", after_message).partition(" {")
        return brace + properties


class Phases(Model):
    """The time that a run spent in each phase."""

    routing_ms: float = 0
    session_lock_ms: float = 0
    queue_ms: float = 0
    restore_ms: float = 0
    run_ms: float = 0
    marker_ms: float = 0
    commit_ms: float = 0


class ModelReply(Model):
    """What the server would tell a model about a run, with a bounded size."""

    text: str
    is_error: bool
    images: list[Image] = Field(default_factory=list)


class Run(Model):
    """The outcome of code or a command."""

    status: str
    result: Any = None
    result_text: str | None = None
    output: str
    truncated: bool = False
    error: Failure | None = None
    warnings: list[str] = Field(default_factory=list)
    files: dict[str, Contents] = Field(default_factory=dict)
    exit_code: int | None = None
    stdout: Contents = b""
    stderr: Contents = b""
    streams_truncated: bool = False
    processes: list[KeptProcess] = Field(default_factory=list)
    phases: Phases | None = None
    heap: str | None = None
    execution_id: str | None = None
    result_truncated: bool = False
    output_bytes: int | None = None
    calls: list[CallRecord] = Field(default_factory=list)
    picture: Picture | None = None
    pictures: list[Picture] = Field(default_factory=list)
    picture_png: Picture | None = None
    changed_files: list[ChangedFile] = Field(default_factory=list)
    changed_files_omitted: int | None = None
    created_at: str | None = None
    started_at: str | None = None
    finished_at: str | None = None
    duration_ms: float | None = None
    belongs_to: str | None = None
    session: str | None = None
    parent: str | None = None
    model_reply: ModelReply | None = None

    @property
    def ok(self) -> bool:
        return self.status == "completed"

    @property
    def text(self) -> str:
        """The output, the result or error, and the warnings, as a console shows them. A model needs `model_reply`."""
        parts = [self.output.removesuffix("\n"), self.error or self.result_text, *self.warnings]
        return "\n".join(str(part) for part in parts if part)

    @property
    def png(self) -> bytes | None:
        """The chart or image that the code returned, if the server has it as a PNG file."""
        picture = self.picture_png or self.picture
        return base64.b64decode(picture["base64"]) if picture and picture["media_type"] == "image/png" else None

    def warn(self) -> None:
        """Issues each of `warnings` as a `RunWarning`."""
        for message in self.warnings:
            # Without a registry, Python also shows a message that an earlier run has caused.
            warnings.warn_explicit(message, RunWarning, "mcp-v8", 0, module="mcp_v8")


class Commit(Model):
    """A run in a session's history."""

    number: int
    code: str
    status: str
    result: Any = None
    output: str
    error: Failure | None = None
    heap: str
    committed_at: datetime
    parent: str | None = None
    language: str = ""
    input: Any = None
    limits: LimitOverrides | None = None
    result_text: str | None = None
    picture: Picture | None = None
    pictures: list[Picture] = Field(default_factory=list)
    exit_code: int | None = None
    called_out: bool = False
    calls: list[CallRecord] = Field(default_factory=list)
    replies_kept: bool = False
    files_kept: bool = False
    step_of: str | None = None
    delta_bytes: int = 0
    returned_files: dict[str, int] = Field(default_factory=dict)
    result_file: str | None = None


class SessionInfo(Model):
    name: str
    session_id: str
    heap: str | None = None
    commits: int
    labels: dict[str, str] = Field(default_factory=dict)
    idle_secs: int | None = None
    created_at: datetime
    belongs_to: str | None = None
    engine: str = ""
    node: str | None = None
    warm: bool | None = None
    restore_bytes: int | None = None
    left: str | None = None
    allow_net: list[list[str]] = Field(default_factory=list)
    allow_tools: list[list[str]] = Field(default_factory=list)
    persist_tmp: bool | None = None
    last_used_at: str | None = None
    history_bytes: int | None = None
    warnings: list[str] = Field(default_factory=list)


class FileInfo(Model):
    name: str
    kind: str
    bytes: int | None = None
    modified_at: datetime


class Template(Model):
    name: str
    description: str
    heap: str
    version: int
    belongs_to: str | None = None
    shared: bool = False
    engine: str = ""
    engine_current: bool = False
    memory_bytes: int = 0
    warm: bool = False
    changed_at: str = ""


class Approval(Model):
    """A call that waits for an approver."""

    approval_id: str
    task_id: str
    kind: str
    tool: str
    arguments: Any = None
    requested_at: datetime
    task_name: str | None = None
    requested_by: str | None = None
    belongs_to: str | None = None
    session: str | None = None
    can_decide: bool | None = None
    warning: str | None = None


class AwaitedSignal(Model):
    id: str
    name: str
    question: str | None = None
    # pydantic reserves the name `schema`.
    value_schema: Any = Field(default=None, alias="schema")
    until: str | None = None


class TaskWait(Model):
    signals: list[AwaitedSignal] = Field(default_factory=list)
    approvals: list[Approval] = Field(default_factory=list)
    until: datetime | None = None
    parked: bool = False
    line: int | None = None
    client_calls: list[WaitingClientCall] = Field(default_factory=list)
    calls: list[str] = Field(default_factory=list)
    hindrance: str | None = None
    has_result: bool = False
    note: str | None = None


class TaskInfo(Model):
    task_id: str
    status: str
    language: str = "auto"
    session: str | None = None
    labels: dict[str, str] = Field(default_factory=dict)
    attempts: int
    waiting: TaskWait = Field(default_factory=TaskWait)
    report: Run | None = None
    created_at: datetime
    name: str | None = None
    code: str | None = None
    summary: str | None = None
    belongs_to: str | None = None
    run_at: str = ""
    cron: str | None = None
    time_zone: str | None = None
    paused: bool = False
    skipped: Skipped | None = None
    parent: str | None = None
    failures: int = 0
    retries: int = 0
    requires: list[str] = Field(default_factory=list)
    node: str | None = None
    started_at: str | None = None
    finished_at: str | None = None
    duration_ms: int | None = None
    called_out: bool = False
    heap: str | None = None
    steps: int | None = None
    signals_kept: int | None = None
    deadline: str | None = None
    cancelling: bool = False
    unknown_calls: list[str] = Field(default_factory=list)
    session_moved_on: bool = False
    failed_attempts: list[FailedAttempt] = Field(default_factory=list)
    runs: list[ScheduledRun] = Field(default_factory=list)
    warnings: list[str] = Field(default_factory=list)
    model_reply: ModelReply | None = None

    @model_validator(mode="before")
    @classmethod
    def _copy_reply_to_report(cls, fields: Any) -> Any:
        if isinstance(fields, dict) and isinstance(fields.get("report"), dict) and fields.get("model_reply"):
            return {**fields, "report": {**fields["report"], "model_reply": fields["model_reply"]}}
        return fields

    @property
    def finished(self) -> bool:
        return self.status not in ("scheduled", "queued", "running")

    @property
    def needs_input(self) -> bool:
        return bool(self.waiting.approvals) or any(signal.question for signal in self.waiting.signals)


class AgentWait(Model):
    reason: str
    message: str
    task_id: str | None = None
    until: str | None = None


class AgentInfo(Model):
    agent_id: str
    status: str
    title: str
    session: str
    turns: int
    answer: str | None = None
    waiting: AgentWait | None = None
    error: str | None = None
    cost_usd: float | None = None
    model: str = ""
    project: str | None = None
    belongs_to: str | None = None
    forked_from: ForkOrigin | None = None
    events: int = 0
    usage: TokenUsage = Field(default_factory=lambda: TokenUsage())
    budget: Budget = Field(default_factory=lambda: Budget())
    warnings: list[AgentWarning] = Field(default_factory=list)
    output: AgentOutput | None = None
    task_id: str | None = None
    created_at: str = ""
    updated_at: str = ""


class AgentEvent(Model):
    """One entry of a conversation. Its other fields depend on `type`."""

    seq: int
    type: str
    time: datetime
    text: str | None = None
    sender: str | None = None
    image_types: list[str] = Field(default_factory=list)
    heap: str | None = None
    turn: int | None = None
    tool_calls: list[AgentToolCall] = Field(default_factory=list)
    usage: TokenUsage | None = None
    call_id: str | None = None
    name: str | None = None
    is_error: bool = False


class AppliedChanges(Model):
    project: str
    files_changed: list[str]
    files_omitted: list[str] = Field(default_factory=list)
    files_omitted_count: int | None = None
