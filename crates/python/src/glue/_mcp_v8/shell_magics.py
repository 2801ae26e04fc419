"""`!command` and the magic commands that start a shell."""

import builtins
import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

from . import commands, runs
from .magic_calls import Invocation, UsageError, split_words

# IPython starts the user's shell. Notebooks therefore rely on bash, and dash would misread `&>` or `echo -e` without an error.
SHELL = "bash"


class SList(list[str]):
    """The lines of a command's output, with the interface of IPython's class of this name."""

    s = spstr = property(" ".join)
    n = nlstr = property("\n".join)
    p = paths = property(lambda self: [Path(line) for line in self if Path(line).exists()])
    l = property(lambda self: self)  # noqa: E741

    def grep(self, pattern: str | Callable[[str], object], prune: bool = False, field: int | None = None) -> Self:
        matches = re.compile(pattern, re.IGNORECASE).search if isinstance(pattern, str) else pattern
        return type(self)(line for line in self if bool(matches(line if field is None else "".join(_fields(line, field)))) != prune)

    def fields(self, *numbers: int) -> Any:
        if not numbers:
            return [line.split() for line in self]
        return type(self)(filter(None, (" ".join(_fields(line, *numbers)) for line in self)))

    def sort(self, field: int | None = None, nums: bool = False, **list_options: Any) -> Self | None:  # type: ignore[override]
        """Returns a sorted copy. With the options of `list.sort`, which IPython refuses, it sorts in place."""
        if list_options:
            super().sort(**list_options)
            return None

        def key(line: str) -> tuple[object, str]:
            text = line if field is None else "".join(_fields(line, field))
            return (int("".join(filter(str.isdigit, text)) or 0) if nums else text), line

        ordered = type(self)(sorted(self, key=key))
        if field is None and not nums and ordered != self:
            runs.current.warn_once("As in IPython, `sort()` on a command's output returns a sorted copy, and leaves the list as it is.")
        return ordered


def _fields(line: str, *numbers: int) -> list[str]:
    words = line.split()
    return [words[number] for number in numbers if -len(words) <= number < len(words)]


def run_line(line: str) -> None:
    """Jupyter's commands write to a terminal, so their two streams are one."""
    status = vars(builtins)["_exit_code"] = commands.call([SHELL, "-c", line], stderr=subprocess.STDOUT)
    if status:
        runs.current.warn_once(f"The command `{line[:200]}` exited with status {status}.")


def capture(call: Invocation) -> SList:
    done = commands.run([SHELL, "-c", call.expanded()], stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return SList(done.stdout.decode(errors="replace").splitlines())


def alias(program: str) -> Callable[[Invocation], None]:
    return lambda call: run_line(f"{program} {call.expanded()}")


def run_script(call: Invocation) -> None:
    options, operands = call.parse("sexu", "out=", "err=", "no-raise-error", operands_max=None)
    if operands and "-s" not in options:
        raise UsageError(f"{call.name}: put -s before the script's arguments")
    settings = [option for option in ("-e", "-x", "-u") if option in options]
    shell = call.name.removeprefix("%%")
    words = [shell, *settings, "-c", call.body, *([shell, *operands] if operands else [])]
    done = commands.run(
        words, stdout=subprocess.PIPE if "--out" in options else None, stderr=subprocess.PIPE if "--err" in options else None
    )
    for option, data in ("--out", done.stdout), ("--err", done.stderr):
        if option in options:
            call.frame.f_globals[options[option]] = data.decode(errors="replace")
    if "--no-raise-error" not in options:
        done.check_returncode()


def run_pip(call: Invocation) -> None:
    from . import pip

    arguments = call.expanded()
    # pip prints little while it installs, so a filter is dropped, and needs no shell.
    if "install" in arguments.split():
        arguments = re.split(r"\s(?:2>&1\s*)?\|(?!\|)", arguments)[0]
    if re.search(r"\s(\||&&|[12&]?>(?!=))|;\s*pip", arguments):
        run_line(f"pip {arguments}")
    else:
        pip.main(split_words(arguments))
