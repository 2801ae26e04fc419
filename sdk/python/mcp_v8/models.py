"""Responses. The fields of the HTTP API that are not declared here are untyped attributes."""

import base64
from datetime import datetime
from typing import Annotated, Any

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field

Contents = Annotated[bytes, BeforeValidator(lambda data: base64.b64decode(data["base64"]) if isinstance(data, dict) else data)]


class Model(BaseModel):
    model_config = ConfigDict(extra="allow", frozen=True, defer_build=True)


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
        return f"{self.name}: {self.message}{line}{hint}"


class Phases(Model):
    """The time that a run spent in each phase."""

    routing_ms: float = 0
    session_lock_ms: float = 0
    queue_ms: float = 0
    restore_ms: float = 0
    run_ms: float = 0
    marker_ms: float = 0
    commit_ms: float = 0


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
    phases: Phases | None = None
    heap: str | None = None

    @property
    def ok(self) -> bool:
        return self.status == "completed"

    @property
    def text(self) -> str:
        """The output, the result or error, and the warnings, for a person or a model."""
        parts = [self.output.removesuffix("\n"), self.error or self.result_text, *self.warnings]
        return "\n".join(str(part) for part in parts if part)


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


class SessionInfo(Model):
    name: str
    session_id: str
    heap: str | None = None
    commits: int
    labels: dict[str, str] = Field(default_factory=dict)
    idle_secs: int | None = None
    created_at: datetime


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


class Approval(Model):
    """A call that waits for an approver."""

    approval_id: str
    task_id: str
    kind: str
    tool: str
    arguments: Any = None
    requested_at: datetime


class AwaitedSignal(Model):
    id: str
    name: str
    question: str | None = None


class TaskWait(Model):
    signals: list[AwaitedSignal] = Field(default_factory=list)
    approvals: list[Approval] = Field(default_factory=list)
    until: datetime | None = None


class TaskInfo(Model):
    task_id: str
    status: str
    session: str | None = None
    labels: dict[str, str] = Field(default_factory=dict)
    attempts: int
    waiting: TaskWait = Field(default_factory=TaskWait)
    report: Run | None = None
    created_at: datetime

    @property
    def finished(self) -> bool:
        return self.status not in ("scheduled", "queued", "running")

    @property
    def needs_input(self) -> bool:
        return bool(self.waiting.approvals) or any(signal.question for signal in self.waiting.signals)


class AgentWait(Model):
    reason: str
    message: str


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


class AgentEvent(Model):
    """One entry of a conversation. Its other fields depend on `type`."""

    seq: int
    type: str
    time: datetime


class AppliedChanges(Model):
    project: str
    files_changed: list[str]
