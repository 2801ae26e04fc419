"""IPython's common magic commands. One that cannot follow an argument raises an error or warns."""

import inspect
import os
import re
import statistics
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, redirect_stderr, redirect_stdout, suppress
from io import StringIO
from types import SimpleNamespace

from . import figures, runs, shell_magics, texts
from .magic_calls import Invocation, UsageError
from .run_magic import run_file

TIMEIT_OPTIONS = re.compile(r"(-[oqtc]*([nrp]\s*\d+|v\s+\w+)\s*|-[oqtc]+\s+|-[oqtc]+$)*")
# These ask for what happens here anyway, or configure a front end.
NEUTRAL_EXTENSIONS = ("autoreload",)
NEUTRAL_SETTINGS = ("InlineBackend.", "Completer.", "IPCompleter.")
VARIABLE_TEXT_BYTES_MAX = 50
NAMES_PER_LINE = 9

_previous_directory: str | None = None


def run(name: str, arguments: str, body: str) -> object:
    return COMMANDS[name](Invocation(name, arguments, body, sys._getframe(1)))


def _duration(seconds: float) -> str:
    unit, scale = next(((unit, scale) for unit, scale in (("s", 1), ("ms", 1e3), ("µs", 1e6)) if seconds * scale >= 1), ("ns", 1e9))
    return f"{seconds * scale:.4g} {unit}"


def _time(call: Invocation) -> object:
    if call.body and call.arguments.partition("#")[0]:
        raise UsageError("%%time takes no arguments; put the code on the next line")
    evaluate = call.compile(call.body, 1) if call.body else call.compile(call.arguments)
    start = time.perf_counter()
    value = evaluate()
    print(f"Wall time: {_duration(time.perf_counter() - start)}")
    return value


def _timeit(call: Invocation) -> object:
    from timeit import Timer

    statement = TIMEIT_OPTIONS.sub("", call.arguments, count=1)
    options, _ = call.parse("n:r:p:v:oqtc", words=call.arguments.removesuffix(statement).split())
    namespace = call.variables()
    timer = Timer(call.body, statement or "pass", globals=namespace) if call.body else Timer(statement, globals=namespace)
    loops = int(options.get("-n") or timer.autorange()[0])
    all_runs = timer.repeat(int(options.get("-r", 7)), loops)
    timings = [seconds / loops for seconds in all_runs]
    result = SimpleNamespace(loops=loops, repeat=len(timings), all_runs=all_runs, timings=timings, best=min(timings), worst=max(timings))
    vars(result).update(average=statistics.fmean(timings), stdev=statistics.pstdev(timings))
    if "-q" not in options:
        print(f"{_duration(result.average)} per loop (mean of {len(timings)} runs, {loops} loops each)")
    if "-v" in options:
        call.frame.f_globals[options["-v"]] = result
    return result if "-o" in options else None


class CapturedIO:
    def __init__(self, output: StringIO, errors: StringIO, images: list[bytes]) -> None:
        self.stdout = output.getvalue()
        self.stderr = errors.getvalue()
        self._images = images

    def __str__(self) -> str:
        return self.stdout

    def show(self) -> None:
        sys.stdout.write(self.stdout)
        sys.stderr.write(self.stderr)
        for image in self._images:
            figures.show(image)

    __call__ = show


def _capture(call: Invocation) -> object:
    options, names = call.parse("", "no-stdout", "no-stderr", "no-display", operands_max=1)
    output, errors = StringIO(), StringIO()
    images = runs.current.images
    shown_count = len(images)
    value = None
    try:
        with ExitStack() as stack:
            if "--no-stdout" not in options:
                stack.enter_context(redirect_stdout(output))
            if "--no-stderr" not in options:
                stack.enter_context(redirect_stderr(errors))
            value = call.compile(call.body, 1)()
            if "--no-display" in options:
                return value
            figures.show_remaining(None)
            return None
    finally:
        captured = [] if "--no-display" in options else images[shown_count:]
        del images[len(images) - len(captured) :]
        for name in names:
            call.frame.f_globals[name] = CapturedIO(output, errors, captured)


def _write_file(call: Invocation) -> None:
    options, names = call.parse("a", "append", operands_max=1)
    if not names:
        raise UsageError(f"{call.name} needs the name of a file")
    path = os.path.expanduser(names[0])
    action = "Writing" if not os.path.exists(path) else "Appending to" if options else "Overwriting"
    with open(path, "a" if options else "w", encoding="utf-8") as file:
        file.write(call.body)
    print(action, path)


def _change_directory(call: Invocation) -> None:
    global _previous_directory
    options, words = call.parse("q", operands_max=None)
    current = os.getcwd()
    target = _previous_directory if words == ["-"] else os.path.expanduser(" ".join(words) or "~")
    if target is None:
        raise UsageError("%cd: there is no previous directory")
    os.chdir(target)
    if os.getcwd() != current:
        _previous_directory = current
    if not options:
        print(os.getcwd())


def _working_directory(call: Invocation) -> str:
    call.parse()
    return os.getcwd()


def _environment(call: Invocation) -> object:
    text = call.expanded()
    name, *values = (part.strip() for part in (text.split("=", 1) if "=" in text else text.split(None, 1) or [""]))
    if not values:
        return os.environ[name] if name else dict(os.environ)
    if not name or len(name.split()) > 1:
        raise UsageError(f"{call.name}: {name!r} is not the name of a variable; write NAME=VALUE")
    os.environ[name] = values[0]
    print(f"env: {name}={values[0]}")
    return None


def _variable_names(call: Invocation) -> list[str]:
    _, kinds = call.parse(operands_max=None)
    variables = call.frame.f_globals
    names = (name for name in variables if not name.startswith("_") and name != "input")
    return sorted(name for name in names if not kinds or type(variables[name]).__name__ in kinds)


def _list_variables(call: Invocation) -> None:
    names = _variable_names(call)
    if not names:
        print("No variables match your requested type." if call.arguments else "Interactive namespace is empty.")
    elif call.name == "%who":
        for start in range(0, len(names) + 1, NAMES_PER_LINE):
            print("".join(f"{name}\t " for name in names[start : start + NAMES_PER_LINE]))
    else:
        values = [call.frame.f_globals[name] for name in names]
        summaries = (" ".join(texts.describe(value, VARIABLE_TEXT_BYTES_MAX)[0].split()) for value in values)
        rows = [("Variable", "Type", "Data/Info"), *zip(names, (type(value).__name__ for value in values), summaries, strict=True)]
        name_width, type_width = (max(len(row[column]) for row in rows) + 3 for column in (0, 1))
        heading, *lines = (f"{name:{name_width}}{kind:{type_width}} {summary}" for name, kind, summary in rows)
        print(heading, "-" * len(heading), *lines, sep="\n")


def _reset(call: Invocation) -> None:
    _, targets = call.parse("fs", operands_max=4)
    if unknown := set(targets) - {"array", "in", "out", "dhist"}:
        raise UsageError(f"%reset: unknown target {min(unknown)!r}; to delete a variable, use `del`")
    # There is no history of inputs, outputs or directories to clear.
    doomed = (getattr(sys.modules.get("numpy"), "ndarray", ()) if "array" in targets else ()) if targets else object
    for name, value in list(call.frame.f_globals.items()):
        if issubclass(type(value), doomed) and name != "input" and not (name.startswith("__") and name.endswith("__")):
            del call.frame.f_globals[name]


def _describe(call: Invocation) -> None:
    try:
        value = eval(call.arguments, call.variables())
    except NameError, AttributeError:
        print(f"Object `{call.arguments}` not found.")
        return
    with suppress(TypeError, ValueError):
        print(f"Signature: {call.arguments}{inspect.signature(value)}")
    text = inspect.getdoc(value) or "<no docstring>"
    if call.name == "%pinfo2":
        with suppress(TypeError, OSError):
            text = inspect.getsource(value)
    print(f"Type: {type(value).__name__}", text, sep="\n")


def _select_backend(call: Invocation) -> None:
    _, names = call.parse(operands_max=1)
    figures.select_backend(names[0] if names else "inline")


def _warn_unless_neutral(call: Invocation) -> None:
    names = call.arguments.partition("#")[0].split()
    if not names or not (names[0].startswith(NEUTRAL_SETTINGS) or names[0] in NEUTRAL_EXTENSIONS):
        runs.current.warn_once(f"`{call.name} {call.arguments[:200]}` has no effect, because this sandbox does not run IPython.")


def _print_body(call: Invocation) -> None:
    call.parse("", "isolated")
    print(call.body, end="")


COMMANDS: dict[str, Callable[[Invocation], object]] = {
    # Edited modules are always reloaded, and tracebacks have one form.
    **dict.fromkeys(["%autoreload", "%xmode"], lambda _call: None),
    **dict.fromkeys(["%config", "%load_ext", "%reload_ext"], _warn_unless_neutral),
    **dict.fromkeys(["%pip", "pip", "pip3", "%conda", "%mamba"], shell_magics.run_pip),
    **dict.fromkeys(["%time", "%%time"], _time),
    **dict.fromkeys(["%timeit", "%%timeit"], _timeit),
    **dict.fromkeys(["%%writefile", "%%file"], _write_file),
    **dict.fromkeys(["%%bash", "%%sh"], shell_magics.run_script),
    **dict.fromkeys(["%%html", "%%markdown", "%%latex"], _print_body),
    **dict.fromkeys(["%who", "%whos"], _list_variables),
    **dict.fromkeys(["%env", "%set_env"], _environment),
    **dict.fromkeys(["%sx", "%system"], shell_magics.capture),
    **dict.fromkeys(["%pinfo", "%pinfo2"], _describe),
    **{f"%{program}": shell_magics.alias(program) for program in ("cat", "cp", "mkdir", "mv", "rm", "rmdir")},
    "!": lambda call: shell_magics.run_line(call.expanded()),
    "%%capture": _capture,
    "%cd": _change_directory,
    "%ls": shell_magics.alias("ls -F"),
    "%matplotlib": _select_backend,
    "%pwd": _working_directory,
    "%reset": _reset,
    "%run": run_file,
    "%who_ls": _variable_names,
}
