"""What a model gets back for its code. The server renders it."""

from dataclasses import dataclass, field
from typing import Any

from .errors import Error
from .models import Approval, AwaitedSignal, Image, ModelReply, Run, TaskInfo

UNRENDERED = "the code has ended, but the response lacks `model_reply`; a proxy must pass the header `Prefer` to the node"


@dataclass(frozen=True)
class Reply:
    """The outcome of a model's code. `text` and `images` are for the model, and the rest is for the application."""

    text: str
    is_error: bool = False
    images: list[Image] = field(default_factory=list[Image])
    files: dict[str, bytes] = field(default_factory=dict[str, bytes])
    task_id: str = ""
    approvals: list[Approval] = field(default_factory=list[Approval])
    questions: list[AwaitedSignal] = field(default_factory=list[AwaitedSignal])

    @property
    def waiting(self) -> bool:
        """Whether the code waits for a person. `CodeTool.resume` continues it."""
        return bool(self.approvals or self.questions)

    @property
    def request(self) -> dict[str, Any]:
        """What the code waits for, as JSON."""
        return {
            "task_id": self.task_id,
            "approvals": [item.model_dump(mode="json", include={"approval_id", "kind", "tool", "arguments"}) for item in self.approvals],
            "questions": [item.model_dump(mode="json", by_alias=True, exclude_none=True) for item in self.questions],
        }


def run_reply(run: Run) -> Reply:
    return _reply(run.model_reply, run.files)


def finished_reply(task: TaskInfo) -> Reply:
    return _reply(task.model_reply, task.report.files if task.report else {}, task.task_id)


def waiting_reply(task: TaskInfo, approvals: list[Approval]) -> Reply:
    questions = [signal for signal in task.waiting.signals if signal.question]
    text = f"The code waits for a person, and will continue as task {task.task_id}. Do not send it again."
    return Reply(text, task_id=task.task_id, approvals=approvals, questions=questions)


def _reply(rendered: ModelReply | None, files: dict[str, bytes], task_id: str = "") -> Reply:
    if not rendered:
        raise Error(UNRENDERED)
    return Reply(rendered.text, rendered.is_error, rendered.images, files, task_id)
