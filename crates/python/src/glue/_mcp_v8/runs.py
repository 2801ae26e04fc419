"""The state of the current run."""

from asyncio import Future, Task
from collections.abc import Callable
from contextvars import Context
from types import CodeType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .cancellation import BlockingCall, Cancellation
    from .patch_logs import PatchLog


class Run:
    def __init__(self, result_bytes_max: int, context: Context) -> None:
        self.context = context
        self.result_bytes_max = result_bytes_max
        self.is_active = False
        # Empty until the source has been compiled.
        self.code: tuple[CodeType | None, ...] = ()
        self.input: object = None
        # The user's own variable `input`, which the run's input hides.
        self.shadowed_input: object = None
        self.warnings: list[str] = []
        self.images: list[bytes] = []
        self.font_messages: set[str] = set()
        self.pool_timeout_count = 0
        # The unfinished tasks, in the order of their creation.
        self.tasks: dict[Task[Any], None] = {}
        self.failed_tasks: list[Task[Any]] = []
        # The operations that the worker has not ended.
        self.operations: dict[Future[Any], None] = {}
        self.blocking_calls: dict[BlockingCall, None] = {}
        # Whether the task is cancelled. `cancellation` is set once its waits have been aborted.
        self.is_cancelling = False
        self.cancellation: Cancellation | None = None
        # For each script that `subprocess.run` is running, outermost first, the function that enters or leaves it.
        self.script_switches: list[Callable[[], None]] = []
        # For each script or test runner that is running, the record of its changes to libraries.
        self.patch_logs: list[PatchLog] = []
        # Whether no other run can follow, and this one has yet to be finalized.
        self.is_last = False
        self.has_exit_handlers = False
        # What existed when the run began.
        self.resource_counts = (0, 0, 0)
        self.variable_count = 0
        # Why an allowed module could not be installed, by name.
        self.import_failures: dict[str, str] = {}

    def warn_once(self, warning: str) -> None:
        if warning not in self.warnings:
            self.warnings.append(warning)


current = Run(0, Context())
