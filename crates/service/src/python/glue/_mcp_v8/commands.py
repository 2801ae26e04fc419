"""`subprocess.run`, the functions that build on it, and `os.system`, in the sandbox for shell commands."""

import errno
import io
import json
import math
import os
import posix
import subprocess
import sys
from collections.abc import Mapping
from typing import Any

import _mcp_v8_bridge
from pyodide.ffi import to_js

from .operations import Failure

DISABLED = "this server does not run commands; its operator can enable them with --allow-commands"
# They have no effect on a program that runs to completion in its own sandbox.
IGNORED_OPTIONS = {"bufsize", "close_fds", "pipesize", "process_group", "restore_signals", "start_new_session"}

# Values such as PATH and HOME describe the interpreter's private file system, and would break a real program.
_interpreter_environment: dict[str, str] = {}


def install() -> None:
    _interpreter_environment.update(os.environ)
    vars(subprocess).update(run=run, call=call)
    vars(os)["system"] = vars(posix)["system"] = system


def run(
    args: Any,
    *,
    input: Any = None,
    stdin: Any = None,
    stdout: Any = None,
    stderr: Any = None,
    capture_output: bool = False,
    shell: bool = False,
    executable: str | None = None,
    cwd: str | None = None,
    env: Mapping[str, str] | None = None,
    timeout: float | None = None,
    check: bool = False,
    text: bool | None = None,
    universal_newlines: bool | None = None,
    encoding: str | None = None,
    errors: str | None = None,
    **options: object,
) -> subprocess.CompletedProcess[Any]:
    """Runs a program to completion. It sees the session's files, and its changes appear when it exits."""
    if unsupported := [name for name, value in options.items() if value and name not in IGNORED_OPTIONS]:
        raise OSError(errno.ENOTSUP, f"subprocess.run does not support {', '.join(unsupported)} in this sandbox")
    if input is not None and stdin is not None:
        raise ValueError("pass either input or stdin")
    if capture_output:
        if stdout is not None or stderr is not None:
            raise ValueError("pass either capture_output, or stdout and stderr")
        stdout = stderr = subprocess.PIPE
    is_text = bool(text or universal_newlines or encoding or errors)
    if input is None:
        input = _read_input(stdin)
    elif is_text:
        input = input.encode(encoding or "utf-8", errors or "strict")
    words = _command_line(args, shell, executable)
    variables = {os.fsdecode(name): os.fsdecode(value) for name, value in (os.environ if env is None else env).items()}
    request = {
        # Only a shared pipe preserves the order of the two streams.
        "words": ["/bin/sh", "-c", 'exec "$@" 2>&1', "sh", *words] if stderr == subprocess.STDOUT else words,
        "cwd": os.path.abspath(os.fsdecode(cwd or ".")),
        "env": dict(variables.items() - _interpreter_environment.items()),
        "timeout": None if timeout is None else max(1, math.ceil(timeout * 1000)),
    }
    result = _mcp_v8_bridge.run_command(json.dumps(request), to_js(bytes(memoryview(input))))
    outputs: list[Any] = [_deliver(result.stdout.to_bytes(), stdout, sys.stdout), _deliver(result.stderr.to_bytes(), stderr, sys.stderr)]
    if result.failure is not None:
        failure = Failure.parse(result.failure)
        if failure.code == "ETIMEDOUT":
            raise subprocess.TimeoutExpired(args, timeout or 0, *outputs)
        raise _to_error(failure, words[0])
    if is_text:
        outputs = [None if data is None else io.TextIOWrapper(io.BytesIO(data), encoding or "utf-8", errors).read() for data in outputs]
    completed = subprocess.CompletedProcess(args, result.status, *outputs)
    if check:
        completed.check_returncode()
    return completed


def call(args: Any, **options: Any) -> int:
    return run(args, **options).returncode


def system(command: str) -> int:
    status = call(command, shell=True)
    return status << 8 if status >= 0 else -status


def _command_line(args: Any, shell: bool, executable: str | None) -> list[str]:
    words = [os.fsdecode(word) for word in ([args] if isinstance(args, str | bytes | os.PathLike) else args)]
    if shell:
        words = ["/bin/sh", "-c", *words]
    program = os.fsdecode(executable or words[0])
    # `sys.executable` names no real file, but code uses it to start Python.
    return ["python3" if program is sys.executable else program, *words[1:]]


def _open(target: Any, mode: str) -> Any:
    return open(target if isinstance(target, int) else target.fileno(), mode, closefd=False)


def _read_input(source: Any) -> Any:
    if source in (None, subprocess.PIPE, subprocess.DEVNULL):
        return b""
    with _open(source, "rb") as file:
        return file.read()


def _deliver(data: bytes, target: Any, inherited: Any) -> bytes | None:
    if target == subprocess.PIPE:
        return data
    if target in (None, sys.stdout, sys.stderr):
        (target or inherited).write(data.decode(errors="replace"))
    elif target not in (subprocess.DEVNULL, subprocess.STDOUT):
        with _open(target, "wb") as file:
            file.write(data)
    return None


def _to_error(failure: Failure, program: str) -> OSError:
    if failure.code == "ERR_FEATURE_UNAVAILABLE_ON_PLATFORM":
        return OSError(errno.ENOTSUP, DISABLED)
    if failure.code in ("ENOENT", "EACCES"):
        number = getattr(errno, failure.code)
        return OSError(number, os.strerror(number), program)
    return OSError(failure.message)
