"""Runs `python ARGUMENTS` in this interpreter. A second one would take many seconds to start and to import the packages."""

import asyncio
import gc
import getopt
import os
import random
import runpy
import signal
import sys
import time
import warnings
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from contextvars import Context
from copy import deepcopy
from io import TextIOWrapper
from pathlib import Path
from tempfile import TemporaryFile
from textwrap import dedent
from types import FrameType

from _mcp_v8_bridge import set_alarm
from _mcp_v8_core import schedule

from . import exits, figures, open_files, operations, packages, runs, session_imports, tracebacks
from .commands import Command, Outcome
from .immediate_exit import ImmediateExit, end_script
from .operations import Script, ScriptTimeout, script_deadline
from .patch_logs import PatchLog
from .process_state import STREAMS, ProcessState

USAGE_STATUS = 2
# These change no result: text is UTF-8 anyway, and the others concern start-up, crashes and caches.
HARMLESS_X_OPTIONS = ("utf8", "faulthandler", "frozen_modules", "pycache_prefix")
# An exception in these modules could lose a callback, or interrupt the clean-up.
UNINTERRUPTIBLE = ("_mcp_v8", "asyncio", "pyodide", "contextlib")

# When the innermost script must end, on the clock of `time.time`.
_end_time: float | None = None


def run(arguments: list[str], command: Command) -> Outcome:
    # These raise the errors of a real process, before any state has changed.
    os.listdir(command.directory)
    if any(not name or "=" in name or "\0" in name + value for name, value in command.environment.items()):
        raise ValueError("illegal environment variable")
    _check_hash_seed(command.environment.get("PYTHONHASHSEED"))
    earlier_files = open_files.OpenFiles()
    with ExitStack() as stack:
        source, output, errors = files = [stack.enter_context(TemporaryFile(buffering=0, dir="/tmp")) for _ in STREAMS]
        source.write(command.input)
        source.seek(0)
        descriptors = [number if number in command.inherited else file.fileno() for number, file in enumerate(files)]
        if command.merges_errors:
            descriptors[2] = descriptors[1]
        state = ProcessState(command.directory, command.environment, descriptors)
        stack.callback(state.close)
        _isolate_libraries(stack)
        # An empty context keeps settings such as the precision of `decimal` apart.
        status = Context().run(_run_in_state, arguments, state, command.timeout_secs)
        for file in files:
            file.seek(0)
        outcome = Outcome(status, output.read(), errors.read())
    if status is None:
        # A process that is killed loses its locks too.
        gc.collect()
    earlier_files.release_added()
    return outcome


def _check_hash_seed(seed: str | None) -> None:
    """Every script has the seed 0, so a comparison of scripts with different seeds would find no difference.

    A seed that the session has set for itself only asks for repeatable hashes, which they are.
    """
    if seed not in (None, "", "0", "random", os.environ.get("PYTHONHASHSEED")):
        raise NotImplementedError(f"PYTHONHASHSEED={seed} is not available in this sandbox, where the seed is always 0; remove it")


def _isolate_libraries(stack: ExitStack) -> None:
    """Libraries stay loaded, so their most used settings are restored after the script."""
    stack.callback(random.setstate, random.getstate())
    random.seed()
    if numpy_random := sys.modules.get("numpy.random"):
        stack.callback(numpy_random.set_state, numpy_random.get_state())
        numpy_random.seed()
    if matplotlib := sys.modules.get("matplotlib"):
        stack.enter_context(matplotlib.rc_context())
    if config := sys.modules.get("pandas._config.config"):
        stack.callback(config._global_config.update, deepcopy(config._global_config))


def _run_in_state(arguments: list[str], state: ProcessState, timeout_secs: float | None) -> int | None:
    loop = asyncio.get_event_loop()
    deadline: asyncio.Future[None] = asyncio.Future()
    script_deadline.set(deadline)
    end_time = min(filter(None, (_end_time, None if timeout_secs is None else time.time() + timeout_secs)), default=None)
    timer = None if end_time is None else loop.call_later(end_time - time.time(), deadline.set_result, None)
    held_callbacks: list[int] = []
    state.add(operations, active_script=Script(deadline, held_callbacks, end_time))
    state.add(sys.modules[__name__], _end_time=end_time)
    # No window opens for a script, so showing a figure does not close it.
    state.add(figures, is_inline=False)
    handler = signal.signal(signal.SIGALRM, _interrupt)
    try:
        with _entered(state):
            status = _run_to_exit(arguments, state)
    except ScriptTimeout:
        return None
    finally:
        signal.signal(signal.SIGALRM, handler)
        if timer is not None:
            timer.cancel()
        for callback_id in held_callbacks:
            schedule(callback_id)
    return None if deadline.done() or (end_time is not None and time.time() >= end_time) else status


@contextmanager
def _entered(state: ProcessState) -> Iterator[None]:
    def switch() -> None:
        set_alarm(None)
        state.switch()
        if _end_time is not None:
            set_alarm((_end_time - time.time()) * 1000)

    owner = runs.current
    owner.script_switches.append(switch)
    switch()
    try:
        for number, name in enumerate(STREAMS):
            errors = "backslashreplace" if name == "stderr" else "strict"
            # As with PYTHONUNBUFFERED, so that output keeps its order and survives a timeout.
            file = open(number, "wb" if number else "rb", buffering=0 if number else -1, closefd=False)  # noqa: SIM115
            stream = TextIOWrapper(file, "utf-8", errors, write_through=True)
            vars(stream)["mode"] = "w" if number else "r"
            vars(sys).update({name: stream, f"__{name}__": stream})
        yield
    finally:
        owner.script_switches.pop()
        # The next run has already left the scripts of an abandoned one.
        if owner is runs.current:
            switch()


def _interrupt(_number: int, frame: FrameType | None) -> None:
    if frame is not None and not str(frame.f_globals.get("__name__")).startswith(UNINTERRUPTIBLE):
        raise ScriptTimeout


def _run_to_exit(arguments: list[str], state: ProcessState) -> int:
    handler_counts = exits.count_resources()[:2]
    log = PatchLog()
    try:
        status = _exit_status(lambda: _execute(arguments, log.sources), state)
        while state.exit_handlers:
            _exit_status(state.exit_handlers.pop(), state)
    finally:
        end_script()
        # The script may have replaced these, and the log restores them.
        for stream in sys.__stdout__, sys.__stderr__, sys.stdout, sys.stderr:
            with suppress(Exception):
                stream.flush()  # type: ignore[union-attr]
        log.undo()
    exits.run_library_handlers(*handler_counts)
    exits.release(exits.variables_of(session_imports.exchange(session_imports.ModuleSet({}, {})).modules.values()))
    return status


def _exit_status(function: Callable[[], object], state: ProcessState) -> int:
    try:
        try:
            function()
        except ScriptTimeout, asyncio.CancelledError, SystemExit:
            raise
        except BaseException as error:
            # The script's hook may exit with a status of its own.
            _report(error)
            return -signal.SIGINT if isinstance(error, KeyboardInterrupt) else 1
    except SystemExit as request:
        if isinstance(request, ImmediateExit):
            state.exit_handlers.clear()
        if request.code is None or isinstance(request.code, int):
            return (request.code or 0) & 0xFF
        print(request.code, file=sys.stderr)
        return 1
    return 0


def _report(error: BaseException) -> None:
    if sys.excepthook is not sys.__excepthook__:
        with suppress(Exception):
            sys.excepthook(type(error), error, error.__traceback__)
            return
    print(tracebacks.describe(error, "", is_compiled=True)["stack"], file=sys.stderr)


def _usage_error(message: str) -> SystemExit:
    print(f"python: {message}", file=sys.stderr)
    return SystemExit(USAGE_STATUS)


def _parse(arguments: list[str]) -> tuple[list[tuple[str, str]], list[str]]:
    """Returns the interpreter's options, which end with -c or -m, and the remaining arguments."""
    end = next((index + (1 if word[2:] else 2) for index, word in enumerate(arguments) if word.startswith(("-c", "-m"))), len(arguments))
    try:
        options, operands = getopt.getopt(arguments[:end], "c:m:W:X:BEIPqsSuV", ["version"])
    except getopt.GetoptError as error:
        raise _usage_error(f"{error} in this sandbox") from None
    for name, value in options:
        if name == "-X" and value.partition("=")[0] not in HARMLESS_X_OPTIONS:
            raise _usage_error(f"option -X {value} not recognized in this sandbox")
    return options, operands + arguments[end:]


def _execute(arguments: list[str], sources: list[bytes]) -> None:
    """Adds the main program to `sources`, unless it is a module."""
    listed, operands = _parse(arguments)
    options = dict(listed)
    namespace = vars(sys.modules["__main__"])
    variables = {} if options.keys() & {"-E", "-I"} else dict(os.environ)
    _configure(variables, [value for name, value in listed if name == "-W"])
    is_path_safe = bool(options.keys() & {"-I", "-P"} or variables.get("PYTHONSAFEPATH"))

    def start(argv: list[str], directory: str) -> None:
        sys.argv = argv
        if not is_path_safe:
            sys.path.insert(0, directory)

    if "-V" in options or "--version" in options:
        print("Python", sys.version.split()[0])
    elif options.get("-m") == "pip":
        from . import pip

        sys.exit(pip.main(operands))
    elif "-m" in options:
        start(["-m", *operands], os.getcwd())
        vars(runpy)["_run_module_as_main"](options["-m"])
    elif "-c" in options:
        start(["-c", *operands], "")
        sources.append(options["-c"].encode(errors="replace"))
        exec(compile(dedent(options["-c"]), "<string>", "exec"), namespace)
    elif not operands or operands[0] == "-":
        start(operands or [""], "")
        sources.append(sys.stdin.read().encode())
        exec(compile(sources[-1], "<stdin>", "exec"), namespace)
    elif os.path.isdir(operands[0]) or operands[0].endswith((".zip", ".pyz")):
        sys.argv = operands
        sys.path.insert(0, os.path.abspath(operands[0]))
        vars(runpy)["_run_module_as_main"]("__main__", alter_argv=False)
    else:
        path = namespace["__file__"] = os.path.abspath(operands[0])
        start(operands, os.path.dirname(os.path.realpath(path)))
        try:
            source = Path(path).read_bytes()
        except OSError as error:
            raise _usage_error(f"can't open file {path!r}: [Errno {error.errno}] {error.strerror}") from None
        sources.append(source)
        packages.obey_metadata(source.decode(errors="replace"))
        exec(compile(source, path, "exec"), namespace)


def _configure(variables: dict[str, str], warning_options: list[str]) -> None:
    """Applies the environment variables that Python reads when it starts, and the options -W."""
    if variables.get("PYTHONOPTIMIZE", "0") not in ("", "0"):
        raise _usage_error("PYTHONOPTIMIZE is not supported in this sandbox")
    sys.path[:0] = [os.path.abspath(path) for path in variables.get("PYTHONPATH", "").split(":") if path]
    vars(warnings)["_processoptions"]([*filter(None, variables.get("PYTHONWARNINGS", "").split(",")), *warning_options])
    encoding, _, errors = variables.get("PYTHONIOENCODING", "").partition(":")
    if encoding or errors:
        for name in STREAMS:
            stream = vars(sys)[name]
            stream.reconfigure(encoding=encoding or "utf-8", errors=stream.errors if name == "stderr" else errors or "strict")
