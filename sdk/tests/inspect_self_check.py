"""Inspect's self-check, through an adapter that exists only for this test. pytest collects this file only if it is named."""

import shlex

import pytest
from inspect_ai.util import ExecResult, OutputLimitExceededError, SandboxEnvironment, SandboxEnvironmentLimits, SandboxUserUnsupportedError
from inspect_ai.util._sandbox.self_check import *  # noqa: F403
from mcp_v8.pydantic_ai import Sandbox
from pydantic_ai.workspaces import Workspace

KNOWN_FAILURES = {
    **dict.fromkeys(["test_exec_as_user", "test_read_file_as_user", "test_write_file_as_user"], "the sandbox has one user"),
    "test_read_file_is_directory": "outside the session's files, the error's message has only the path",
}


def reject_user(user):
    if user is not None:
        raise SandboxUserUnsupportedError(f"can't act as {user}: the sandbox has one user")


class Environment(SandboxEnvironment):
    def __init__(self, sandbox):
        super().__init__()
        self.sandbox = sandbox

    async def exec(self, cmd, input=None, cwd=None, env=None, user=None, timeout=None, timeout_retry=True, concurrency=True):
        reject_user(user)
        session = await self.sandbox.session()
        # Files are not subject to the size limits of code and requests.
        await session.files.write("/tmp/command", shlex.join(cmd))
        await session.files.write("/tmp/input", input or b"")
        run = await session.bash(
            ". /tmp/command </tmp/input", cwd=cwd, env=env, timeout_ms=timeout and timeout * 1000, output_bytes=1 << 24
        )
        if run.status == "timed_out":
            raise TimeoutError(str(run.error))
        if run.exit_code == 126:
            raise PermissionError(run.stderr.decode())
        return ExecResult(run.ok, run.exit_code, run.stdout.decode(), run.stderr.decode())

    async def write_file(self, file, contents, *, user=None):
        reject_user(user)
        await Workspace(self.sandbox).write_bytes(file, contents.encode() if isinstance(contents, str) else contents)

    async def read_file(self, file, text=True, *, user=None):
        reject_user(user)
        data = await Workspace(self.sandbox).read_bytes(file)
        if len(data) > SandboxEnvironmentLimits.MAX_READ_FILE_SIZE:
            raise OutputLimitExceededError(SandboxEnvironmentLimits.MAX_READ_FILE_SIZE_STR, None)
        return data.decode() if text else data

    @classmethod
    async def sample_cleanup(cls, task_name, config, environments, interrupted):
        pass


@pytest.fixture
def sandbox_env(async_js):
    return Environment(Sandbox(async_js))
