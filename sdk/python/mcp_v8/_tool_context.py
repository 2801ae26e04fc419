"""What a function can learn about the call that it answers."""

import threading
from dataclasses import dataclass, field


@dataclass(frozen=True)
class ToolContext:
    """Identifies a call. `call_id` and `task_id`, or in a run `execution_id`, together make an idempotency key.

    `cancelled` is set when the caller of a run or a code tool is cancelled, `wait_secs` passes, or an asynchronous run
    ends. A function in a thread cannot be interrupted, so it can check this instead.
    """

    call_id: str
    task_id: str | None = None
    execution_id: str | None = None
    cancelled: threading.Event = field(default_factory=threading.Event, compare=False, repr=False)
