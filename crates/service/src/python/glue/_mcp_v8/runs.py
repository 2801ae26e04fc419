"""The state of the current run."""

from asyncio import Task
from contextvars import Context
from typing import Any


class Run:
    def __init__(self, result_bytes_max: int, context: Context) -> None:
        self.context = context
        self.result_bytes_max = result_bytes_max
        self.is_active = False
        self.is_compiled = False
        self.input: object = None
        # The user's own variable `input`, which the run's input hides.
        self.shadowed_input: object = None
        self.warnings: list[str] = []
        self.images: list[bytes] = []
        # The unfinished tasks, in the order of their creation.
        self.tasks: dict[Task[Any], None] = {}
        self.failed_tasks: list[Task[Any]] = []

    def warn_once(self, warning: str) -> None:
        if warning not in self.warnings:
            self.warnings.append(warning)


current = Run(0, Context())
