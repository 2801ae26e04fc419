"""Passes a task's console output to the application while the task runs."""

import logging
import re
from collections.abc import Callable
from typing import Any

from ._tasks import OUTPUT_PAGE_BYTES
from ._transport import Transport
from .errors import ApiError

logger = logging.getLogger("mcp_v8")
# A carriage return ends a state of a progress bar, unless a newline follows it.
LINE_END = re.compile(r"\n|(?<=[^\n]\r)(?=[^\n])")


class OutputReader:
    """Delivers each line after the byte `offset` once. If that is None, it starts where the log ends at the first read."""

    def __init__(self, transport: Transport[Any], on_output: Callable[[str], object], offset: int | None) -> None:
        self.offset = offset
        self._transport = transport
        self._on_output = on_output
        self._partial_line = ""

    async def read(self, task_path: str) -> None:
        while page := await self._page(task_path):
            if self.offset is None:
                self.offset = page["total_bytes"]
                return
            # After a node's failure, the log is shorter until the code has repeated its unsaved output.
            self.offset = max(self.offset, page["next_byte_offset"])
            *lines, self._partial_line = LINE_END.split(self._partial_line + page["data"])
            for line in lines:
                await self._transport.mode.resolve(self._on_output(line))
            if not page["has_more"]:
                return

    async def flush(self) -> None:
        line, self._partial_line = self._partial_line, ""
        if line:
            await self._transport.mode.resolve(self._on_output(line))

    async def _page(self, task_path: str) -> Any:
        try:
            return await self._transport.get(f"{task_path}/log", byte_offset=self.offset or 0, byte_limit=OUTPUT_PAGE_BYTES)
        except ApiError as error:
            # A task has no log before it starts or while it changes nodes, and the reply has the output anyway.
            logger.info("can't read the output of a task: %s", error)
            return None
