"""IPython's common magic commands and shell escapes. Each becomes a call on its own line, so line numbers stay valid."""

import os
import re
import runpy
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import redirect_stderr, redirect_stdout
from io import StringIO
from types import FrameType, SimpleNamespace
from typing import NamedTuple

from . import cells, commands, event_loop, runs

_COMMAND = re.compile(r"(?P<start>\s*(?:[\w.]+\s*=\s*)?)(?P<name>!|%%?\w+|pip3?(?=\s+install\b))(?P<arguments>.*)", re.DOTALL)


class Invocation(NamedTuple):
    arguments: str
    # The rest of the cell, for a command that starts with %%.
    body: str
    frame: FrameType

    def compile(self, source: str, line_offset: int = 0) -> Callable[[], object]:
        lines = ["\n"] * (self.frame.f_lineno + line_offset - 1) + StringIO(source).readlines()
        statements, expression = cells.compile_lines(lines, self.frame.f_code.co_filename)
        runs.current.code += (statements, expression)

        def evaluate() -> object:
            value = None
            for code in filter(None, (statements, expression)):
                value = eval(code, self.frame.f_globals, self.frame.f_locals)
                value = event_loop.wait(value) if cells.is_async(code) else value
            return value

        return evaluate

    def expanded(self) -> str:
        """Replaces `{expression}` and `$variable`. What is not Python is left to the shell."""

        def replace(match: re.Match[str]) -> str:
            if match[2] and match[2] not in self.frame.f_globals and match[2] not in self.frame.f_locals:
                return match[0]
            try:
                return str(eval(match[1] or match[2], self.frame.f_globals, self.frame.f_locals))
            except (NameError, SyntaxError):
                return match[0]

        return re.sub(r"(?<![$'])\{([A-Za-z_][^{}]*)\}|\$([A-Za-z_]\w*)", replace, self.arguments)

    def words(self) -> list[str]:
        return shlex.split(self.expanded(), comments=True)

    def required_words(self) -> list[str]:
        if words := self.words():
            return words
        raise ValueError("this magic command needs the name of a file")


def translate(lines: list[str], error_line: int) -> str | None:
    """Replaces the command that has caused a syntax error. Returns None if there is no supported one."""
    # The tokenizer can fail on a later line first, such as on an apostrophe in the text of %%writefile.
    first = next((index for index, line in enumerate(lines) if line.strip() and not line.startswith("#")), 0)
    index = first if lines and lines[first].startswith("%%") else error_line - 1
    if not 0 <= index < len(lines):
        return None
    end = index + 1
    while end < len(lines) and lines[end - 1].endswith("\\\n"):
        end += 1
    match = _COMMAND.fullmatch("".join(lines[index:end]).replace("\\\n", " "))
    if match is None or match["name"] not in COMMANDS:
        return None
    name = "%sx" if match["name"] == "!" and "=" in match["start"] else match["name"]
    rest = "".join(lines[end:])
    body, rest = (rest, "") if name.startswith("%%") else ("", rest)
    call = f"__import__({__name__!r}).magics.run({name!r}, {match['arguments'].strip()!r}, {body!r})"
    return "".join([*lines[:index], match["start"], call, "\n" * (end - index), rest])


def run(name: str, arguments: str, body: str) -> object:
    return COMMANDS[name](Invocation(arguments, body, sys._getframe(1)))


def _duration(seconds: float) -> str:
    unit, scale = next(((unit, scale) for unit, scale in (("s", 1), ("ms", 1e3), ("µs", 1e6)) if seconds * scale >= 1), ("ns", 1e9))
    return f"{seconds * scale:.4g} {unit}"


def _time(call: Invocation) -> object:
    evaluate = call.compile(call.body, 1) if call.body else call.compile(call.arguments)
    start = time.perf_counter()
    value = evaluate()
    print(f"Wall time: {_duration(time.perf_counter() - start)}")
    return value


def _timeit(call: Invocation) -> object:
    from timeit import Timer

    statement = re.sub(r"^(-[nr]\s*\d+\s*|-[oq]\s+)*", "", call.arguments)
    options = dict(re.findall(r"-(\w)\s*(\d*)", call.arguments.removesuffix(statement)))
    namespace = call.frame.f_globals | dict(call.frame.f_locals)
    timer = Timer(call.body, statement or "pass", globals=namespace) if call.body else Timer(statement, globals=namespace)
    loops = int(options.get("n") or timer.autorange()[0])
    timings = [seconds / loops for seconds in timer.repeat(int(options.get("r", 3)), loops)]
    average = sum(timings) / len(timings)
    if "q" not in options:
        print(f"{_duration(average)} per loop (mean of {len(timings)} runs, {loops} loops each)")
    return SimpleNamespace(average=average, best=min(timings), worst=max(timings), timings=timings) if "o" in options else None


def _capture(call: Invocation) -> None:
    with redirect_stdout(StringIO()) as output, redirect_stderr(StringIO()) as errors:
        call.compile(call.body, 1)()
    for name in filter(str.isidentifier, call.words()):
        call.frame.f_globals[name] = SimpleNamespace(stdout=output.getvalue(), stderr=errors.getvalue())


def _write_file(call: Invocation) -> None:
    *options, path = call.required_words()
    with open(os.path.expanduser(path), "a" if {"-a", "--append"} & set(options) else "w") as file:
        file.write(call.body)
    print(f"Writing {path}")


def _shell(call: Invocation) -> None:
    if status := commands.call(call.expanded(), shell=True):
        runs.current.warn_once(f"The command `{call.arguments[:200]}` exited with status {status}.")


def _bash(call: Invocation) -> None:
    commands.run(call.body, shell=True, executable="bash", check=True)


def _pip(call: Invocation) -> None:
    from . import pip

    # pip prints little here, so redirections and filters are dropped.
    pip.main(shlex.split(re.split(r"\s(?:\||[12&]?>(?!=))", call.expanded())[0], comments=True))


def _run_file(call: Invocation) -> None:
    words = [word for word in call.required_words() if word != "-i"] or [""]
    namespace = call.frame.f_globals
    arguments, path = sys.argv, sys.path[:]
    sys.argv = words
    sys.path.insert(0, os.path.dirname(os.path.abspath(words[0])))
    try:
        defined = runpy.run_path(words[0], namespace if "-i" in call.words() else None, "__main__")
        namespace.update({name: value for name, value in defined.items() if not name.startswith("__")})
    except SystemExit as request:
        if request.code:
            raise
    finally:
        sys.argv, sys.path[:] = arguments, path


def _environment(call: Invocation) -> object:
    name, *value = re.split(r"\s*=\s*|\s+", call.expanded(), maxsplit=1)
    if value:
        os.environ[name] = value[0]
        return None
    return os.environ[name] if name else dict(os.environ)


def _variables(call: Invocation) -> list[str]:
    return [name for name in call.frame.f_globals if not name.startswith("_") and name != "input"]


def _reset(call: Invocation) -> None:
    for name in _variables(call):
        del call.frame.f_globals[name]


COMMANDS: dict[str, Callable[[Invocation], object]] = {
    # These ask for what happens here anyway, or configure a front end.
    **dict.fromkeys(["%matplotlib", "%config", "%load_ext", "%reload_ext", "%autoreload", "%xmode"], lambda _call: None),
    **dict.fromkeys(["%pip", "pip", "pip3", "%conda", "%mamba"], _pip),
    **dict.fromkeys(["%time", "%%time"], _time),
    **dict.fromkeys(["%timeit", "%%timeit"], _timeit),
    **dict.fromkeys(["%%writefile", "%%file"], _write_file),
    **dict.fromkeys(["%%bash", "%%sh"], _bash),
    **dict.fromkeys(["%%html", "%%markdown", "%%latex"], lambda call: print(call.body, end="")),
    **dict.fromkeys(["%who", "%whos"], lambda call: print(*_variables(call))),
    "!": _shell,
    "%sx": lambda call: subprocess.getoutput(call.expanded()).splitlines(),
    "%%capture": _capture,
    "%cd": lambda call: os.chdir(os.path.expanduser(" ".join(call.words()) or "~")),
    "%env": _environment,
    "%ls": lambda call: print(*sorted(os.listdir(*(word for word in call.words() if not word.startswith("-")))), sep="\n"),
    "%pwd": lambda _call: os.getcwd(),
    "%reset": _reset,
    "%run": _run_file,
}
