"""A workspace backend and a code tool for Pydantic AI."""

import contextlib
import math
import posixpath
import shlex
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Literal, Unpack

import anyio
from pydantic_ai.workspaces import (
    CommandResult,
    FileEntry,
    Workspace,
    WorkspaceCommand,
    WorkspaceError,
    WorkspaceOutputLimitError,
    WorkspaceRef,
    WorkspaceTimeoutError,
    WorkspaceUnavailableError,
)

from . import AsyncClient, AsyncSession
from ._file_modes import DENIED_EXIT_CODE, permission_check
from ._pydantic_ai_tool import code_tool as code_tool
from ._sessions import WORKSPACE
from ._transport import with_key
from .errors import InvalidRequestError, NotFoundError, file_error
from .options import SessionLanguage, SessionOptions

PROVIDER = "mcp-v8"
# The file routes reach only these directories.
STORED_DIRECTORIES = (f"{WORKSPACE}/", "/tmp/")


def workspace_ref(session: AsyncSession) -> WorkspaceRef:
    """Returns the reference with which a `Sandbox` attaches to this session."""
    return WorkspaceRef(provider=PROVIDER, id=f"{session.id}/{session.name}")


class Sandbox:
    """A workspace backend. Its first operation attaches to the session `ref`, or creates one with `options`."""

    def __init__(
        self,
        client: AsyncClient,
        ref: WorkspaceRef | None = None,
        *,
        language: SessionLanguage | None = None,
        **options: Unpack[SessionOptions],
    ) -> None:
        if ref and ref.provider != PROVIDER:
            raise ValueError(f"the workspace belongs to {ref.provider}, not to {PROVIDER}")
        self.ref = ref
        self._client = client
        self._language: SessionLanguage | None = language
        # If the creation is interrupted, the next attempt gets the same session.
        self._options = with_key({"persist_tmp": True, **options})
        self._session: AsyncSession | None = None
        self._lock = anyio.Lock()
        self._shell = Workspace(_Commands(self))

    async def session(self) -> AsyncSession:
        """Returns the session, for example to fork or delete it."""
        async with self._lock:
            if self._session is None and self.ref:
                session_id, _, name = self.ref.id.partition("/")
                self._session = await self._client.get_session(name, session_id=session_id, language=self._language)
            elif self._session is None:
                with anyio.CancelScope(shield=True):
                    self._session = await self._client.session(language=self._language, **self._options)
                    self.ref = workspace_ref(self._session)
            assert self._session
            return self._session

    async def working_dir(self) -> str:
        async with self._attached():
            return WORKSPACE

    async def run(
        self, command: WorkspaceCommand, *, shell: bool = False, env: Mapping[str, str] | None = None, timeout: float | None = None
    ) -> CommandResult:
        if isinstance(command, str) != shell:
            raise TypeError("pass a string with shell=True, or a sequence of arguments without it")
        if timeout is not None and not 0 < timeout < math.inf:
            raise ValueError(f"the timeout must be positive and finite, but is {timeout}")
        # A separate shell keeps the command's exported variables out of the session.
        script = "exec -- " + shlex.join(["sh", "-c", command] if isinstance(command, str) else command)
        async with self._attached() as session:
            run = await session.bash(script, cwd=WORKSPACE, env=env, timeout_ms=math.ceil(timeout * 1000) if timeout else None)
        stdout = run.stdout.decode(errors="replace")
        stderr = run.stderr.decode(errors="replace")
        if run.status == "timed_out":
            raise WorkspaceTimeoutError(str(run.error), stdout=stdout, stderr=stderr)
        if run.streams_truncated:
            limit = max(len(run.stdout), len(run.stderr))
            raise WorkspaceOutputLimitError(f"the output exceeds {limit} bytes", limit=limit, stdout=stdout, stderr=stderr)
        if run.exit_code is None or (run.error and run.error.code != "command_failed"):
            raise WorkspaceError(str(run.error))
        return CommandResult(exit_code=run.exit_code, stdout=stdout, stderr=stderr)

    async def read_bytes(self, path: str) -> bytes:
        if path.startswith(STORED_DIRECTORIES):
            async with self._attached() as session:
                await _check(session, path, "r")
                # Only commands see caches, and the targets of links to the system's files.
                with contextlib.suppress(FileNotFoundError):
                    return await session.files.read(path)
        return await self._shell.read_bytes(path)

    async def write_bytes(self, path: str, data: bytes) -> None:
        if not path.startswith(STORED_DIRECTORIES):
            return await self._shell.write_bytes(path, data)
        async with self._attached() as session:
            await _check(session, path, "w")
            await session.files.write(path, data)

    async def stat(self, path: str) -> FileEntry:
        return await self._shell.stat(path)

    async def list_dir(self, path: str) -> Sequence[FileEntry]:
        return await self._shell.list_dir(path)

    async def make_dir(self, path: str) -> None:
        await self._shell.make_dir(path)

    async def remove(self, path: str) -> None:
        await self._shell.remove(path)

    async def exists(self, path: str) -> bool:
        return await self._shell.exists(path)

    async def move(self, src: str, dst: str) -> None:
        await self._transfer("mv -fT", src, dst)

    async def copy(self, src: str, dst: str) -> None:
        await self._transfer("cp -RPT --remove-destination", src, dst)

    async def _transfer(self, program: str, src: str, dst: str) -> None:
        result = await self.run(f"mkdir -p {shlex.quote(posixpath.dirname(dst))} && {program} {shlex.join([src, dst])}", shell=True)
        if result.exit_code:
            raise OSError(result.stderr.strip())

    @contextlib.asynccontextmanager
    async def _attached(self) -> AsyncIterator[AsyncSession]:
        try:
            yield await self.session()
        except NotFoundError as error:
            raise WorkspaceUnavailableError(str(error)) from error
        except InvalidRequestError as error:
            raise ValueError(str(error)) from error


class _Commands:
    """A sandbox without its file methods, from which Pydantic AI derives file operations that use the shell."""

    ref = None

    def __init__(self, sandbox: Sandbox) -> None:
        self.working_dir = sandbox.working_dir
        self.run = sandbox.run


async def _check(session: AsyncSession, path: str, access: Literal["r", "w"]) -> None:
    if (await session.bash(permission_check(path, access), safe=True)).exit_code == DENIED_EXIT_CODE:
        raise file_error("EACCES", path)
