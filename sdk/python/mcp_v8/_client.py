"""The client, and the functions that create one."""

import contextlib
import json
import os
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any, Self, Unpack

import httpx

from ._agents import Agent
from ._claims import LEASE_SECS
from ._modes import Async, Mode, Sync, listing, operation
from ._node import LocalNode, StrPath
from ._proxies import bypass_for_loopback
from ._runner import Runner
from ._sessions import Session
from ._tasks import Task
from ._tls import with_ca_file
from ._tools import Tools, index
from ._transport import SETUP_TIMEOUT, TIMEOUT, Transport, authorization, segment, with_key
from ._worker import Worker
from .errors import ConflictError, NotFoundError
from .models import AgentInfo, Approval, Purged, SessionInfo, TaskInfo, Template
from .options import SessionLanguage, SessionOptions, TemplateOptions

RETRY_SECS = 15
# With a limit, the streams of runs could hold every connection while their results wait for one.
CONNECTIONS = httpx.Limits(max_connections=None, max_keepalive_connections=20)


class Client(Runner[Mode]):
    """A connection to a node or a cluster. Its own `run` and `bash` retain no state."""

    def __init__(self, transport: Transport[Mode]) -> None:
        super().__init__(transport, {}, {})
        self._node = transport.local

    def console_url(self) -> str:
        """Returns the address of the web console. That of a local node signs in as an admin who may approve, so keep it secret."""
        return f"{self._transport.url}/ui/" + (f"#token={self._node.token('approver')}" if self._node else "")

    @operation
    async def session(
        self, name: str | None = None, *, tools: Tools = (), language: SessionLanguage | None = None, **options: Unpack[SessionOptions]
    ) -> Session[Mode]:
        """Opens a session, or creates it with `options`. Without a name, the server generates one.

        `language` is the default of the handle's runs, tasks and code tool. A new Python session starts from the Python template.
        """
        by_name = index(tools)
        path = None if name is None else f"/api/sessions/{segment(name)}"

        async def open_existing(path: str) -> Session[Mode]:
            info = await self._transport.get(path)
            _check_allowlists(info, options)
            return Session(self._transport, info, by_name, language)

        if language == "python" and "heap" not in options:
            options.setdefault("template", "python")
        may_wait = options.get("template") == "python"
        if may_wait and path:
            # An existing session works while the template is being built, or cannot be.
            with contextlib.suppress(NotFoundError):
                return await open_existing(path)
        try:
            timeout = SETUP_TIMEOUT if may_wait else TIMEOUT
            info = await self._transport.post("/api/sessions", with_key({"name": name, **options}), timeout=timeout)
        except ConflictError as error:
            if path is None or error.code != "session_exists":
                raise
            return await open_existing(path)
        return Session(self._transport, info, by_name, language)

    @operation
    async def get_session(
        self, name: str, *, session_id: str | None = None, tools: Tools = (), language: SessionLanguage | None = None
    ) -> Session[Mode]:
        """Opens an existing session, or raises `NotFoundError`."""
        info = await self._transport.get(f"/api/sessions/{segment(name)}", session_id=session_id)
        return Session(self._transport, info, index(tools), language)

    @operation
    async def python_packages(self) -> list[str] | None:
        """Returns the packages that Python code can import, or None if Python is off."""
        python = (await self._transport.get("/api/me")).get("python")
        return list(python["packages"]) if python else None

    def task(self, task_id: str, *, tools: Tools = ()) -> Task[Mode]:
        """Returns a handle to an existing task. Pass its `tools` again to answer its calls."""
        return Task(self._transport, task_id, index(tools))

    def worker(
        self,
        tools: Tools,
        *,
        session: str | None = None,
        labels: Mapping[str, str] | None = None,
        calls_max: int = 8,
        lease_secs: float = LEASE_SECS,
        poll_secs: float = 1,
    ) -> Worker[Mode]:
        """Returns a worker that answers the calls of this owner's tasks to `tools`. A blocking one runs one call at a time."""
        query = {"session": session, "labels": _selector(labels)}
        return Worker(self._transport, index(tools), query, calls_max=calls_max, lease_secs=lease_secs, poll_secs=poll_secs)

    def agent(self, agent_id: str) -> Agent[Mode]:
        """Returns a handle to an existing agent."""
        return Agent(self._transport, agent_id)

    @listing
    async def sessions(self, *, prefix: str | None = None, labels: Mapping[str, str] | None = None) -> AsyncIterator[SessionInfo]:
        async for item in self._transport.pages("/api/sessions", "sessions", prefix=prefix, labels=_selector(labels)):
            yield SessionInfo(**item)

    @listing
    async def tasks(
        self, *, status: str | None = None, session: str | None = None, labels: Mapping[str, str] | None = None
    ) -> AsyncIterator[TaskInfo]:
        async for item in self._transport.pages("/api/tasks", "tasks", status=status, session=session, labels=_selector(labels)):
            yield TaskInfo(**item)

    @listing
    async def agents(self, *, status: str | None = None) -> AsyncIterator[AgentInfo]:
        async for item in self._transport.pages("/api/agents", "agents", status=status):
            yield AgentInfo(**item)

    @listing
    async def templates(self) -> AsyncIterator[Template]:
        async for item in self._transport.pages("/api/templates", "templates"):
            yield Template(**item)

    @listing
    async def approvals(self) -> AsyncIterator[Approval]:
        async for item in self._transport.pages("/api/approvals", "approvals"):
            yield Approval(**item)

    @operation
    async def put_template(self, name: str, code: str | None = None, **options: Unpack[TemplateOptions]) -> Template:
        """Creates or replaces a template, from setup code or from a `heap`."""
        path = f"/api/templates/{segment(name)}"
        response = await self._transport.request("PUT", path, {"code": code, **options}, repeatable=False, timeout=SETUP_TIMEOUT)
        return Template(**response.json())

    @operation
    async def delete_template(self, name: str) -> None:
        await self._transport.delete(f"/api/templates/{segment(name)}")

    @operation
    async def decide(self, approval: Approval, *, approve: bool, reason: str | None = None, outcome: Any = None) -> None:
        """Approves or denies a call."""
        headers = self._transport.approver_headers()
        path = f"/api/tasks/{segment(approval.task_id)}/approvals/{segment(approval.approval_id)}"
        await self._transport.post(path, {"approve": approve, "reason": reason, "outcome": outcome}, headers=headers)

    @operation
    async def purge(self, session: str | None = None, *, all: bool = False, unreferenced: bool = False) -> Purged:
        """Irreversibly frees the data of one deleted session, or of `all`. `unreferenced` adds undone runs and unused heaps."""
        # A repeat would also purge what has been deleted meanwhile.
        fields = {"session": session, "all": all or None, "unreferenced": unreferenced}
        return Purged(**await self._transport.post("/api/purge", fields, repeatable=False))

    @operation
    async def close(self) -> None:
        """Closes the connections, and stops a local node that has no other clients."""

        async def release() -> None:
            await self._mode.close()
            if self._node:
                await self._mode.call(self._node.close)

        await self._mode.shield(release)

    def __enter__(self) -> Self:
        if not isinstance(self._mode, Sync):
            raise TypeError("this client is asynchronous; use `async with`")
        return self

    def __exit__(self: "Client[Sync]", *exception: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        if not isinstance(self._mode, Async):
            raise TypeError("this client blocks; use connect_async() or local_async()")
        return self

    async def __aexit__(self: "Client[Async]", *exception: object) -> None:
        await self.close()


def connect(
    urls: str | Sequence[str], *, key: str | None = None, ca_file: StrPath | None = None, retry_secs: float = RETRY_SECS, **http: Any
) -> Client[Sync]:
    """Returns a client for one or more nodes of a cluster.

    `key` defaults to MCP_V8_TOKEN. `ca_file` is the PEM file of a private CA, and defaults to MCP_V8_CA_FILE. `http` goes to httpx.
    """
    return _connect(Sync, urls, key, ca_file, retry_secs, http)


def connect_async(
    urls: str | Sequence[str], *, key: str | None = None, ca_file: StrPath | None = None, retry_secs: float = RETRY_SECS, **http: Any
) -> Client[Async]:
    """Like `connect`, for asynchronous code."""
    return _connect(Async, urls, key, ca_file, retry_secs, http)


def local(
    directory: StrPath | None = None, *, binary: StrPath | None = None, env: Mapping[str, str] | None = None, **settings: object
) -> Client[Sync]:
    """Starts a private node, or shares the one that runs in `directory`. Without a directory, the data is temporary.

    `settings` are flags, as in `allow_commands=True` or `python=True`.
    """
    return _local(Sync, LocalNode(directory, binary, env or {}, settings))


def local_async(
    directory: StrPath | None = None, *, binary: StrPath | None = None, env: Mapping[str, str] | None = None, **settings: object
) -> Client[Async]:
    """Like `local`, for asynchronous code. It blocks while the node starts."""
    return _local(Async, LocalNode(directory, binary, env or {}, settings))


def _connect(
    mode: type[Mode], urls: str | Sequence[str], key: str | None, ca_file: StrPath | None, retry_secs: float, http: dict[str, Any]
) -> Client[Mode]:
    nodes = [url.rstrip("/") for url in ([urls] if isinstance(urls, str) else urls)]
    if not nodes or not all(url.startswith(("http://", "https://")) for url in nodes):
        raise ValueError(f"expected one or more URLs that start with http:// or https://, but got {urls!r}")
    http = with_ca_file(nodes, ca_file, http)
    headers = {**authorization(os.environ.get("MCP_V8_TOKEN") if key is None else key), **http.get("headers", {})}
    return Client(Transport(mode(**{"limits": CONNECTIONS, **bypass_for_loopback(nodes, http), "headers": headers}), nodes, retry_secs))


def _local(mode: type[Mode], node: LocalNode) -> Client[Mode]:
    # Without trust_env=False, HTTP_PROXY would receive the token.
    return Client(Transport(mode(limits=CONNECTIONS, trust_env=False), [node.url], RETRY_SECS, node))


def _selector(labels: Mapping[str, str] | None) -> str | None:
    return json.dumps({name: str(value) for name, value in labels.items()}) if labels else None


def _check_allowlists(info: Mapping[str, Any], options: Mapping[str, Any]) -> None:
    """Refuses an existing session that could reach more than the caller has allowed."""
    for field in "allow_net", "allow_tools":
        if field in options and not any(set(stored) <= set(options[field]) for stored in info.get(field, [])):
            detail = f"session {info['name']!r} exists without this {field}; fork it to add the restriction"
            raise ConflictError({"code": "session_exists", "status": 409, "detail": detail})
