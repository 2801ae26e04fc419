"""A sandbox backend and a code tool for LangChain's deepagents."""

import asyncio
import contextlib
import errno
import posixpath
import warnings
from collections.abc import Iterator
from typing import Literal

from deepagents.backends.composite import CompositeBackend
from deepagents.backends.protocol import DeleteResult, ExecuteResponse, FileDownloadResponse, FileUploadResponse, LsResult, WriteResult
from deepagents.backends.sandbox import BaseSandbox

from ._cancellation import run_in_thread
from ._code_tool import NOT_RUN
from ._file_modes import DENIED_EXIT_CODE, permission_check
from ._langgraph_tool import code_tool as code_tool
from ._langgraph_tool import current_step
from ._session_lock import session_lock
from ._sessions import WORKSPACE, Session
from .errors import ApiError, InvalidRequestError, file_error

TIMEOUT_EXIT_CODE = 124
# The file routes reach only these directories.
STORED_DIRECTORIES = (f"{WORKSPACE}/", "/tmp/")
ARTIFACTS_ROOT = "/tmp"
DEFAULT_ARTIFACT_DIRECTORIES = ("/large_tool_results/", "/conversation_history/")
ERROR_NAMES: dict[int | None, str] = {
    errno.ENOENT: "file_not_found",
    errno.EACCES: "permission_denied",
    errno.EISDIR: "is_directory",
    errno.ENOTDIR: "invalid_path",
    errno.EINVAL: "invalid_path",
}


class Sandbox(BaseSandbox, CompositeBackend):
    """Runs an agent's commands and file operations in a session."""

    def __init__(self, session: Session) -> None:
        # deepagents stores large results and summarised messages in `/`, unless a CompositeBackend names another root.
        CompositeBackend.__init__(self, _DefaultRoute(self), {}, artifacts_root=ARTIFACTS_ROOT)
        self.session = session
        self._lock = session_lock(session.id)

    @property
    def id(self) -> str:
        return self.session.name

    def execute(self, command: str, *, timeout: int | None = None) -> ExecuteResponse:
        try:
            with self._exclusive():
                # One exact stream preserves both the order and the absence of a final newline.
                run = self.session.bash(f"exec 2>&1; {command}", cwd=WORKSPACE, timeout_ms=timeout * 1000 if timeout else None)
        except (InvalidRequestError, BlockingIOError) as error:
            # The model can correct a timeout or a command that is too long.
            return ExecuteResponse(str(error), exit_code=1)
        output = (run.stdout + run.stderr).decode(errors="replace")
        if run.error and (run.exit_code is None or run.error.code != "command_failed"):
            return ExecuteResponse(f"{output}\n{run.error}", TIMEOUT_EXIT_CODE if run.status == "timed_out" else 1, run.streams_truncated)
        return ExecuteResponse(output, run.exit_code, run.streams_truncated)

    async def aexecute(self, command: str, *, timeout: int | None = None) -> ExecuteResponse:
        # A subclass's `execute` may lack the parameter, which deepagents allows.
        return await run_in_thread(lambda: self.execute(command) if timeout is None else self.execute(command, timeout=timeout))

    def ls(self, path: str) -> LsResult:
        # The base class would take a refused command for an empty directory, and in `delete` for a missing file.
        with contextlib.suppress(BlockingIOError), self._exclusive():
            return super().ls(path)
        return LsResult(error=NOT_RUN)

    async def als(self, path: str) -> LsResult:
        return await asyncio.to_thread(self.ls, path)

    def delete(self, file_path: str) -> DeleteResult:
        with contextlib.suppress(BlockingIOError), self._exclusive():
            return super().delete(file_path)
        return DeleteResult(error=NOT_RUN)

    def write(self, file_path: str, content: str) -> WriteResult:
        return _refuse_unstored(file_path) or super().write(file_path, content)

    async def awrite(self, file_path: str, content: str) -> WriteResult:
        return _refuse_unstored(file_path) or await super().awrite(file_path, content)

    def upload_files(self, files: list[tuple[str, bytes]]) -> list[FileUploadResponse]:
        return [self._upload(path, data) for path, data in files]

    def download_files(self, paths: list[str]) -> list[FileDownloadResponse]:
        return [self._download(path) for path in paths]

    def _upload(self, path: str, data: bytes) -> FileUploadResponse:
        try:
            with self._exclusive():
                self._check(path, "w")
                self.session.files.write(path, data)
            return FileUploadResponse(path)
        except (OSError, ApiError) as error:
            return FileUploadResponse(path, error=_error_name(error))

    def _download(self, path: str) -> FileDownloadResponse:
        try:
            with self._exclusive():
                self._check(path, "r")
                return FileDownloadResponse(path, self.session.files.read(path))
        except (OSError, ApiError) as error:
            return FileDownloadResponse(path, error=_error_name(error))

    def _check(self, path: str, access: Literal["r", "w"]) -> None:
        if not path.startswith("/"):
            raise file_error("EINVAL", path)
        if self.session.bash(permission_check(path, access), safe=True).exit_code == DENIED_EXIT_CODE:
            raise file_error("EACCES", path)

    @contextlib.contextmanager
    def _exclusive(self) -> Iterator[None]:
        with self._lock.threads:
            if self._lock.paused_step and self._lock.paused_step == current_step():
                raise BlockingIOError(NOT_RUN)
            yield


class _DefaultRoute(BaseSandbox):
    """A view of a sandbox that is not a CompositeBackend, at which deepagents stops following `default`."""

    def __init__(self, sandbox: Sandbox) -> None:
        self._sandbox = sandbox
        self.enable_capture_offload = sandbox.enable_capture_offload

    @property
    def id(self) -> str:
        return self._sandbox.id

    def execute(self, command: str, *, timeout: int | None = None) -> ExecuteResponse:
        return self._sandbox.execute(command, timeout=timeout)

    def upload_files(self, files: list[tuple[str, bytes]]) -> list[FileUploadResponse]:
        return self._sandbox.upload_files(files)

    def download_files(self, paths: list[str]) -> list[FileDownloadResponse]:
        return self._sandbox.download_files(paths)


def _refuse_unstored(path: str) -> WriteResult | None:
    normalized = posixpath.normpath(path)
    if normalized.startswith(STORED_DIRECTORIES):
        return None
    if normalized.startswith(DEFAULT_ARTIFACT_DIRECTORIES):
        # deepagents ignores the failure, and puts the whole result into the conversation.
        warnings.warn(f"deepagents can't offload to the sandbox; pass artifacts_root={ARTIFACTS_ROOT!r} to CompositeBackend", stacklevel=3)
    return WriteResult(error=f"Can't write {path}: files must be in {WORKSPACE} or /tmp. Use {WORKSPACE}/{normalized.lstrip('/')}")


def _error_name(error: Exception) -> str:
    return ERROR_NAMES.get(getattr(error, "errno", None), str(error))
