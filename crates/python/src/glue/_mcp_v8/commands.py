"""`subprocess.run`, the functions that build on it, and `os.system`. Programs other than Python run in the command sandbox."""

import errno
import io
import json
import math
import os
import posix
import re
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import _mcp_v8_bridge
from pyodide.ffi import to_js

from . import runs
from .operations import Failure

EXECUTABLE = "/lib/bin/python"
# The programs that mean this interpreter, and their arguments to it.
PYTHON_PROGRAMS = {"python": [], "pip": ["-m", "pip"], "pip3": ["-m", "pip"], "pytest": ["-m", "pytest"]}
SHELLS = ("/bin/sh", "/bin/bash", "sh", "bash")
DISABLED = "this server does not run commands; its operator can enable them with --allow-commands"
# They have no effect on a program that runs to completion in its own sandbox.
IGNORED_OPTIONS = {"bufsize", "close_fds", "pipesize", "process_group", "restore_signals", "start_new_session"}
# Python's home directories lead to the workspace, but a command has a home directory of its own.
HOME_PATH = r"/home/(user|pyodide|sandbox)\b|\$\{?HOME\b|(^|[\s=>])~(/|\s*($|[;&|]))"
HOME_WARNING = (
    "In Python, `~` and /home/user lead to /workspace, but in a shell command they are another directory. Use /workspace in both."
)

# Values such as PATH and HOME describe the interpreter's private file system, and would break a real program.
_interpreter_environment: dict[str, str] = {}


@dataclass(frozen=True)
class Command:
    directory: str
    environment: dict[str, str]
    input: bytes
    merges_errors: bool
    timeout_secs: float | None
    # The descriptors, 1 or 2, that the program shares with its caller. What it writes there is in no `Outcome`.
    inherited: frozenset[int]
    # False once the server has refused to run a program.
    has_sandbox: bool = True


class Outcome(NamedTuple):
    # None after a timeout.
    status: int | None
    stdout: bytes
    stderr: bytes


def install() -> None:
    os.mkdir(os.path.dirname(EXECUTABLE))
    os.close(os.open(EXECUTABLE, os.O_CREAT, 0o755))
    sys.executable = EXECUTABLE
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
    if stdout == subprocess.STDOUT:
        raise ValueError("STDOUT can only be used for stderr")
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
    directory = os.path.realpath(os.fsdecode(cwd or "."))
    streams = (1, stdout, sys.stdout, sys.__stdout__), (2, stderr, sys.stderr, sys.__stderr__)
    inherited = frozenset(number for number, *stream in streams if _is_inherited(*stream))
    command = Command(directory, variables, bytes(memoryview(input)), stderr == subprocess.STDOUT, timeout, inherited)
    result = execute(words, command)
    outputs: list[Any] = [_deliver(result.stdout, stdout, sys.stdout), _deliver(result.stderr, stderr, sys.stderr)]
    if result.status is None:
        raise subprocess.TimeoutExpired(args, timeout or 0, *outputs)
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


def python_arguments(words: list[str], command: Command) -> list[str] | None:
    """Returns None unless the program is this interpreter. With commands, `python3` or a changed PATH selects the host's."""
    program, *arguments = words
    if program == EXECUTABLE or (program == "python3" and not command.has_sandbox):
        return arguments
    has_own_path = command.has_sandbox and command.environment.get("PATH") not in (None, _interpreter_environment["PATH"])
    return [*PYTHON_PROGRAMS[program], *arguments] if program in PYTHON_PROGRAMS and not has_own_path else None


def execute(words: list[str], command: Command) -> Outcome:
    return pass_on(_execute(words, command), command)


def pass_on(outcome: Outcome, command: Command) -> Outcome:
    """Writes what was collected for an inherited descriptor, so that it precedes the output of the next program."""
    collected = {1: outcome.stdout, 2: outcome.stderr}
    for number in sorted(command.inherited):
        os.write(number, collected.pop(number))
    return Outcome(outcome.status, collected.get(1, b""), collected.get(2, b""))


def _execute(words: list[str], command: Command) -> Outcome:
    if (arguments := python_arguments(words, command)) is not None:
        from . import scripts

        return scripts.run(arguments, command)
    if words[0] in SHELLS and words[1:-1] == ["-c"] and (not command.has_sandbox or any(name in words[-1] for name in PYTHON_PROGRAMS)):
        from . import shell_lines

        if steps := shell_lines.parse(words[-1], command):
            return shell_lines.run(words[0], steps, command)
        if EXECUTABLE in words[-1]:
            raise OSError(errno.ENOTSUP, "this shell syntax cannot start sys.executable; pass subprocess.run a list of arguments")
    if not command.has_sandbox:
        from . import file_utilities

        if outcome := file_utilities.run(words, command):
            return outcome
        raise OSError(errno.ENOTSUP, DISABLED)
    return _run_in_sandbox(words, command) or execute(words, replace(command, has_sandbox=False))


def _run_in_sandbox(words: list[str], command: Command) -> Outcome | None:
    """Returns None if the server does not run commands."""
    request = {
        # Only a shared pipe preserves the order of the two streams.
        "words": ["/bin/sh", "-c", 'exec "$@" 2>&1', "sh", *words] if command.merges_errors else words,
        "inherited": sorted(command.inherited),
        "cwd": command.directory,
        "env": dict(command.environment.items() - _interpreter_environment.items()),
        "timeout": None if command.timeout_secs is None else max(1, math.ceil(command.timeout_secs * 1000)),
    }
    for text in *words, command.directory, *command.environment, *command.environment.values():
        _require_utf8(text)
    result = _mcp_v8_bridge.run_command(json.dumps(request), to_js(command.input))
    failure = None if result.failure is None else Failure.parse(result.failure)
    if failure is None or failure.code == "ETIMEDOUT":
        if any(re.search(HOME_PATH, word) for word in words):
            runs.current.warn_once(HOME_WARNING)
        return Outcome(None if failure else result.status, result.stdout.to_bytes(), result.stderr.to_bytes())
    if failure.code == "ERR_FEATURE_UNAVAILABLE_ON_PLATFORM":
        return None
    raise _to_error(failure, words[0])


def _require_utf8(text: str) -> None:
    """A command would receive U+FFFD for each escaped byte, so that different names would become equal."""
    try:
        text.encode()
    except UnicodeEncodeError:
        raise OSError(errno.EILSEQ, "the arguments and variables of a command must be valid UTF-8", text) from None


def _command_line(args: Any, shell: bool, executable: str | None) -> list[str]:
    words = [os.fsdecode(word) for word in ([args] if isinstance(args, str | bytes | os.PathLike) else args)]
    if shell:
        words = ["/bin/sh", "-c", *words]
    return [os.fsdecode(executable or words[0]), *words[1:]]


def _open(target: Any, mode: str) -> Any:
    return open(target if isinstance(target, int) else target.fileno(), mode, closefd=False)


def _read_input(source: Any) -> Any:
    if source in (None, subprocess.PIPE, subprocess.DEVNULL):
        return b""
    with _open(source, "rb") as file:
        return file.read()


def _is_inherited(target: Any, current: Any, original: Any) -> bool:
    """Whether a program can write to the standard descriptor itself. A replaced stream, as in `%%capture`, gets its output later."""
    if target not in (None, current) or current is not original or original is None or original.closed:
        return False
    original.flush()
    return True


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
    if failure.code in ("ENOENT", "EACCES"):
        number = getattr(errno, failure.code)
        return OSError(number, os.strerror(number), program)
    return OSError(failure.message)
