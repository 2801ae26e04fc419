"""Coding agents that run on the server."""

import math
from collections.abc import AsyncIterator

from ._modes import Mode, listing, operation
from ._transport import Deadline, Handle, Transport, segment, with_key
from .models import AgentEvent, AgentInfo, AppliedChanges
from .options import Budget


class Agent(Handle[Mode]):
    """A handle to an agent."""

    def __init__(self, transport: Transport[Mode], agent_id: str) -> None:
        super().__init__(transport)
        self.id = agent_id
        self._path = f"/api/agents/{segment(agent_id)}"

    def __repr__(self) -> str:
        return f"Agent({self.id!r})"

    @operation
    async def info(self) -> AgentInfo:
        return AgentInfo(**await self._transport.get(self._path))

    @operation
    async def wait(self, timeout_secs: float | None = None) -> AgentInfo:
        """Waits until the agent answers, fails or has to wait."""
        deadline = Deadline(timeout_secs)
        while True:
            info = AgentInfo(**await self._transport.get(self._path, wait=math.ceil(deadline.remaining_secs())))
            if info.status != "running":
                return info
            if deadline.has_passed():
                raise TimeoutError(f"{self} is still running")

    @operation
    async def send(self, text: str, *, budget: Budget | None = None) -> None:
        """Sends further instructions, or the answer to the agent's question."""
        await self._transport.post(f"{self._path}/messages", with_key({"text": text, "budget": budget}))

    @listing
    async def events(self, *, after: int | None = None) -> AsyncIterator[AgentEvent]:
        """Lists the conversation so far, optionally from the event `after` a given `seq`."""
        async for event in self._transport.pages(f"{self._path}/log", "events", cursor=after):
            yield AgentEvent(**event)

    @operation
    async def fork(self, turn: int, text: str | None = None) -> "Agent[Mode]":
        created = await self._transport.post(f"{self._path}/fork", with_key({"turn": turn, "text": text}))
        return Agent(self._transport, created["agent_id"])

    @operation
    async def diff(self) -> bytes:
        """Returns the agent's changes as a patch for `git apply`."""
        return (await self._transport.request("GET", f"{self._path}/diff")).content

    @operation
    async def apply(self) -> AppliedChanges:
        """Writes the agent's changes to its project."""
        return AppliedChanges(**await self._transport.post(f"{self._path}/apply", repeatable=False))

    @operation
    async def undo(self) -> AppliedChanges:
        """Reverts the last `apply`."""
        return AppliedChanges(**await self._transport.post(f"{self._path}/undo", repeatable=False))

    @operation
    async def cancel(self) -> None:
        await self._transport.post(f"{self._path}/cancel")

    @operation
    async def delete(self) -> None:
        await self._transport.delete(self._path)
