"""A sandbox backend and a code tool for LangChain's deepagents."""

import errno
from typing import Literal

from deepagents.backends.protocol import ExecuteResponse, FileDownloadResponse, FileUploadResponse
from deepagents.backends.sandbox import BaseSandbox
from langchain_core.tools import BaseTool, StructuredTool, ToolException

from ._code_tool import describe
from ._file_modes import DENIED_EXIT_CODE, permission_check
from ._sessions import WORKSPACE, Session
from .errors import ApiError, InvalidRequestError, file_error

TIMEOUT_EXIT_CODE = 124
ERROR_NAMES: dict[int | None, str] = {
    errno.ENOENT: "file_not_found",
    errno.EACCES: "permission_denied",
    errno.EISDIR: "is_directory",
    errno.ENOTDIR: "invalid_path",
    errno.EINVAL: "invalid_path",
}


class Sandbox(BaseSandbox):
    """Runs an agent's commands and file operations in a session, which needs `persist_tmp=True`."""

    def __init__(self, session: Session) -> None:
        self.session = session

    @property
    def id(self) -> str:
        return self.session.name

    def execute(self, command: str, *, timeout: int | None = None) -> ExecuteResponse:
        try:
            # One exact stream preserves both the order and the absence of a final newline.
            run = self.session.bash(f"exec 2>&1; {command}", cwd=WORKSPACE, timeout_ms=timeout * 1000 if timeout else None)
        except InvalidRequestError as error:
            # The model can correct a timeout or a command that is too long.
            return ExecuteResponse(str(error), exit_code=1)
        output = (run.stdout + run.stderr).decode(errors="replace")
        if run.error and (run.exit_code is None or run.error.code != "command_failed"):
            return ExecuteResponse(f"{output}\n{run.error}", TIMEOUT_EXIT_CODE if run.status == "timed_out" else 1, run.streams_truncated)
        return ExecuteResponse(output, run.exit_code, run.streams_truncated)

    def upload_files(self, files: list[tuple[str, bytes]]) -> list[FileUploadResponse]:
        return [self._upload(path, data) for path, data in files]

    def download_files(self, paths: list[str]) -> list[FileDownloadResponse]:
        return [self._download(path) for path in paths]

    def _upload(self, path: str, data: bytes) -> FileUploadResponse:
        try:
            self._check(path, "w")
            self.session.files.write(path, data)
            return FileUploadResponse(path)
        except (OSError, ApiError) as error:
            return FileUploadResponse(path, error=_error_name(error))

    def _download(self, path: str) -> FileDownloadResponse:
        try:
            self._check(path, "r")
            return FileDownloadResponse(path, self.session.files.read(path))
        except (OSError, ApiError) as error:
            return FileDownloadResponse(path, error=_error_name(error))

    def _check(self, path: str, access: Literal["r", "w"]) -> None:
        if not path.startswith("/"):
            raise file_error("EINVAL", path)
        if self.session.bash(permission_check(path, access), safe=True).exit_code == DENIED_EXIT_CODE:
            raise file_error("EACCES", path)


def _error_name(error: Exception) -> str:
    return ERROR_NAMES.get(getattr(error, "errno", None), str(error))


def code_tool(session: Session, *, name: str = "run_js") -> BaseTool:
    """Returns a tool with which a model runs code in the session, and so calls the session's tools."""

    def run_js(code: str) -> str:
        run = session.run(code, check=False)
        if not run.ok:
            raise ToolException(run.text)
        return run.text

    return StructuredTool.from_function(run_js, name=name, description=describe(session), handle_tool_error=True)
