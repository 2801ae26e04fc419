"""Sessions and their files."""

import logging
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from pathlib import PurePosixPath
from typing import Any, Unpack, overload

import httpx

from ._encoding import file_bytes
from ._forward import Forward, Forwarder
from ._modes import Async, Mode, Sync, listing, operation, unpaged_listing
from ._runner import Runner
from ._tools import Tool
from ._transport import Handle, Transport, key_header, segment, with_key
from .errors import ApiError, file_error
from .models import Commit, FileInfo, SessionInfo
from .options import SessionLanguage, SessionOptions
from .records import KeptProcess

WORKSPACE = "/workspace"

logger = logging.getLogger("mcp_v8")


class Session(Runner[Mode]):
    """A handle to a session. Once the session is deleted, operations raise `NotFoundError`, even if its name is reused."""

    def __init__(
        self, transport: Transport[Mode], info: Mapping[str, Any], tools: Mapping[str, Tool], language: SessionLanguage | None = None
    ) -> None:
        self.name: str = info["name"]
        self.id: str = info["session_id"]
        super().__init__(transport, {"session": self.name, "session_id": self.id}, tools, language)
        self._path = f"/api/sessions/{segment(self.name)}"
        self.files: Files[Mode] = Files(transport, self._path, self.id)
        for warning in info.get("warnings", ()):
            logger.warning("session %s: %s", self.name, warning)

    def __repr__(self) -> str:
        return f"Session({self.name!r})"

    @operation
    async def info(self) -> SessionInfo:
        return SessionInfo(**await self._transport.get(self._path, session_id=self.id))

    @operation
    async def fork(self, name: str | None = None, *, commit: int | None = None, **options: Unpack[SessionOptions]) -> "Session[Mode]":
        """Copies the session as it is now, or as it was after `commit` runs. The fork has the same tools and language."""
        fields = {"name": name, "from": self.name, "from_session_id": self.id, "commit": commit, **options}
        return Session(self._transport, await self._transport.post("/api/sessions", with_key(fields)), self.tools, self.language)

    @listing
    async def history(self) -> AsyncIterator[Commit]:
        """Lists the session's runs, newest first."""
        async for commit in self._transport.pages(f"{self._path}/log", "commits", session_id=self.id):
            yield Commit(**commit)

    @operation
    async def reset(self, to: int | str) -> None:
        """Returns to the state after a number of runs, or to a heap. -1 undoes the last run."""
        target = {"heap" if isinstance(to, str) else "commit": to}
        # A repeat would discard the runs that other clients have made meanwhile.
        await self._transport.post(f"{self._path}/reset", target, query={"session_id": self.id}, repeatable=False)

    @unpaged_listing
    async def processes(self) -> Sequence[KeptProcess]:
        """Lists the processes that `keep_processes` has left running."""
        processes: list[KeptProcess] = (await self._transport.get(f"{self._path}/processes", session_id=self.id))["processes"]
        return processes

    @overload
    def forward(self: "Session[Sync]", port: int, *, local_port: int = 0) -> AbstractContextManager[Forward]: ...
    @overload
    def forward(self: "Session[Async]", port: int, *, local_port: int = 0) -> AbstractAsyncContextManager[Forward]: ...
    def forward(self, port: int, *, local_port: int = 0) -> AbstractContextManager[Forward] | AbstractAsyncContextManager[Forward]:
        """Within a `with` block, forwards a local port, by default a free one, to a server in the session.

        A connection that fails is reset, and the logger `mcp_v8` has the reason.
        """
        forwarder = Forwarder(self._transport, self._path, self.id, port, local_port)
        return forwarder.serve() if isinstance(self._mode, Async) else forwarder.serve_in_thread()

    @operation
    async def delete(self) -> None:
        await self._transport.delete(self._path, session_id=self.id)


class Files(Handle[Mode]):
    """A session's files. Paths are relative to /workspace, and failures raise `FileNotFoundError` and its relatives."""

    def __init__(self, transport: Transport[Mode], route: str, session_id: str) -> None:
        super().__init__(transport)
        self._route = route
        self._session_id = session_id

    @operation
    async def read(self, path: str) -> bytes:
        response = await self._request("GET", path)
        if not _is_file(response):
            raise file_error("EISDIR", path)
        return response.content

    @operation
    async def write(self, path: str, data: str | bytes) -> None:
        """Creates or replaces a file, and creates its parent directories."""
        await self._request("PUT", path, file_bytes(data, "data"))

    @unpaged_listing
    async def list(self, path: str = WORKSPACE, *, recursive: bool = False) -> Sequence[FileInfo]:
        response = await self._request("GET", path, recursive=recursive)
        if _is_file(response):
            raise file_error("ENOTDIR", path)
        return [FileInfo(**entry) for entry in response.json()["entries"]]

    @operation
    async def remove(self, path: str) -> None:
        """Deletes a file, or a directory with its contents."""
        await self._request("DELETE", path)

    @operation
    async def mkdir(self, path: str) -> None:
        """Creates a directory and its parents, unless they exist."""
        await self._send("PUT", f"directories/{segment(_absolute(path))}", None, path)

    @operation
    async def move(self, source: str, destination: str, *, overwrite: bool = False) -> None:
        """Moves or renames a file or a directory, and creates the parents of `destination`, which includes the new name."""
        body = {"source": _absolute(source), "destination": _absolute(destination), "overwrite": overwrite}
        await self._send("POST", "move", body, f"{source} -> {destination}")

    @operation
    async def pack(self, directory: str = WORKSPACE) -> bytes:
        """Returns a directory as a tar archive."""
        return (await self._request("GET", directory, format="tar")).content

    @operation
    async def unpack(self, archive: bytes, directory: str = WORKSPACE) -> None:
        """Extracts a tar archive, which may be gzipped, in one commit."""
        await self._request("PUT", directory, file_bytes(archive, "archive"), format="tar")

    async def _request(self, method: str, path: str, body: bytes | None = None, **query: Any) -> httpx.Response:
        return await self._send(method, f"files/{segment(_absolute(path))}", body, path, **query)

    async def _send(self, method: str, resource: str, body: Mapping[str, Any] | bytes | None, path: str, **query: Any) -> httpx.Response:
        """`path` is what an error names."""
        route = f"{self._route}/{resource}"
        headers = {} if method == "GET" else key_header()
        try:
            return await self._transport.request(method, route, body, query={"session_id": self._session_id, **query}, headers=headers)
        except ApiError as error:
            if "errno" in error.problem:
                raise file_error(error.problem["errno"], path) from error
            raise


def _absolute(path: str) -> str:
    if not path:
        raise file_error("ENOENT", path)
    return str(PurePosixPath(WORKSPACE, path))


def _is_file(response: httpx.Response) -> bool:
    # A listing and a JSON file have the same content type.
    return "Last-Modified" in response.headers
