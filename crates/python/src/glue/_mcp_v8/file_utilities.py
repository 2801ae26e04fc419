"""The plainest forms of `cat`, `head`, `tail`, `ls`, `mkdir -p` and `pwd`, for a server that does not run commands."""

import os
import re
import stat
from pathlib import Path

from .commands import Command, Outcome

PROGRAMS = ("cat", "head", "tail", "ls", "mkdir", "pwd")


def run(words: list[str], command: Command) -> Outcome | None:
    """Returns None for any other program or option."""
    try:
        output = _output(words, Path(command.directory), command.input)
    except OSError as error:
        message = f"{words[0]}: {error.filename}: {error.strerror}\n".encode()
        return Outcome(1, message, b"") if command.merges_errors else Outcome(1, b"", message)
    return None if output is None else Outcome(0, output, b"")


def _output(words: list[str], directory: Path, standard_input: bytes) -> bytes | None:
    program, *arguments = words
    if arguments[:1] == ["-n"]:
        arguments[:2] = ["".join(arguments[:2])]
    options = "".join(word for word in arguments if word.startswith("-"))
    names = [word for word in arguments if not word.startswith("-")]

    def read() -> bytes:
        return b"".join((directory / name).read_bytes() for name in names) if names else standard_input

    match program:
        case "cat" if not options:
            return read()
        case "head" | "tail" if len(names) <= 1 and re.fullmatch(r"(-n?[1-9]\d*)?", options):
            count = int(options.lstrip("-n") or 10)
            lines = re.findall(rb"[^\n]*\n|[^\n]+", read())
            return b"".join(lines[:count] if program == "head" else lines[-count:])
        case "ls" if len(names) <= 1 and set(options) <= set("-1aAhl"):
            return _list(directory, names[0] if names else ".", options)
        case "mkdir" if options == "-p":
            for name in names:
                os.makedirs(directory / name, exist_ok=True)
            return b""
        case "pwd" if not arguments:
            return f"{directory}\n".encode()
    return None


def _list(directory: Path, name: str, options: str) -> bytes:
    path = directory / name
    if path.is_dir():
        entries = {entry.name: entry.lstat() for entry in sorted(path.iterdir()) if "a" in options.lower() or entry.name[0] != "."}
    else:
        entries = {name: path.lstat()}
    lines = (f"{stat.filemode(status.st_mode)} {status.st_size:10} {name}" if "l" in options else name for name, status in entries.items())
    return os.fsencode("".join(f"{line}\n" for line in lines))
