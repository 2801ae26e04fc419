"""The operations that work both with and without a session."""

from collections.abc import Mapping
from typing import Unpack

from ._agents import Agent
from ._execution import Execution, OnOutput
from ._modes import Mode, operation
from ._tasks import Task
from ._tools import Tool, Tools, declarations, index
from ._transport import SETUP_TIMEOUT, Handle, Transport, with_key
from .models import Run
from .options import AgentOptions, CommandOptions, RunOptions, SessionLanguage, TaskOptions


class Runner(Handle[Mode]):
    """Runs code. `scope` has the request fields that select a session, if any."""

    def __init__(
        self, transport: Transport[Mode], scope: Mapping[str, str], tools: Mapping[str, Tool], language: SessionLanguage | None = None
    ) -> None:
        super().__init__(transport)
        self._scope = scope
        self.tools = tools
        self.language: SessionLanguage | None = language

    @operation
    async def run(
        self,
        code: str,
        *,
        tools: Tools = (),
        on_output: OnOutput = None,
        on_text: OnOutput = None,
        check: bool = True,
        safe: bool = False,
        **options: Unpack[RunOptions],
    ) -> Run:
        """Runs code in `language`, by default the session's or JavaScript. With `check`, raises `RunError` unless the code completes.

        With `safe`, the code may run again after a node fails, and so repeat its side effects outside the session.
        `on_output` gets each line without its newline. `on_text` gets the exact output as it is written.
        """
        fields = {"code": code, "language": self.language, **options, **self._scope}
        return await Execution(self._transport, fields, self._tools_for(tools, options), on_output, on_text).run(check=check, safe=safe)

    @operation
    async def bash(
        self,
        script: str,
        *,
        on_output: OnOutput = None,
        on_text: OnOutput = None,
        check: bool = False,
        safe: bool = False,
        **options: Unpack[CommandOptions],
    ) -> Run:
        """Runs a shell script. With `check`, raises `RunError` unless its exit code is 0."""
        fields = {"code": script, "separate_output": True, **options, "language": "bash", **self._scope}
        return await Execution(self._transport, fields, {}, on_output, on_text).run(check=check, safe=safe)

    @operation
    async def start_task(self, code: str, *, tools: Tools = (), **options: Unpack[TaskOptions]) -> Task[Mode]:
        """Stores code that runs even if this client or a node fails."""
        by_name = self._tools_for(tools, options)
        fields = {"code": code, "language": self.language, "tools": declarations(by_name), **options, **self._scope}
        created = await self._transport.post("/api/tasks", with_key(fields))
        return Task(self._transport, created["task_id"], by_name)

    @operation
    async def start_agent(self, prompt: str, **options: Unpack[AgentOptions]) -> Agent[Mode]:
        """Starts a coding agent. If this is a session, the agent works on a fork of it."""
        created = await self._transport.post("/api/agents", with_key({"prompt": prompt, **options, **self._scope}), timeout=SETUP_TIMEOUT)
        return Agent(self._transport, created["agent_id"])

    def _tools_for(self, tools: Tools, options: RunOptions) -> dict[str, Tool]:
        inherited = {} if options.get("language") == "bash" else self.tools
        return {**inherited, **index(tools)}
