"""The plainest forms of `cat`, `head`, `tail`, `grep`, `ls`, `mkdir` and `pwd`, for a server that does not run commands."""

import os
import re
import stat
from pathlib import Path

from .commands import Command, Outcome

PROGRAMS = ("cat", "head", "tail", "grep", "ls", "mkdir", "pwd")


def run(words: list[str], command: Command) -> Outcome | None:
    """Returns None for any other program or option."""
    try:
        output = _output(words, Path(command.directory), command.input)
    except OSError as error:
        message = f"{words[0]}: {error.filename}: {error.strerror}\n".encode()
        return Outcome(1, message, b"") if command.merges_errors else Outcome(1, b"", message)
    return None if output is None else Outcome(int(words[0] == "grep" and not output), output, b"")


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
        # These characters mean the same in grep's patterns and in Python's.
        case "grep" if len(names) in (1, 2) and set(options) <= set("-iv") and re.fullmatch(r"\^?[\w .=:/,-]+\$?", names[0]):
            pattern = re.compile(names.pop(0), re.IGNORECASE if "i" in options else 0)
            lines = re.findall(rb"([^\n]*)\n|([^\n]+)", read())
            texts = (os.fsdecode(ended or last) for ended, last in lines)
            return os.fsencode("".join(f"{text}\n" for text in texts if bool(pattern.search(text)) != ("v" in options)))
        case "ls" if set(options) <= set("-1aAdFhl"):
            return _list(directory, names or ["."], options)
        case "mkdir" if names and options in ("", "-p"):
            for name in names:
                (directory / name).mkdir(parents=bool(options), exist_ok=bool(options))
            return b""
        case "pwd" if not arguments:
            return f"{directory}\n".encode()
    return None


def _list(directory: Path, names: list[str], options: str) -> bytes:
    def describe(parent: Path, entries: list[str]) -> str:
        return "".join(f"{_describe(name, (parent / name).lstat(), options)}\n" for name in entries)

    directories = sorted(name for name in names if (directory / name).is_dir() and "d" not in options)
    files = sorted(name for name in names if name not in directories)
    sections = [describe(directory, files)] if files else []
    for name in directories:
        entries = [entry for entry in os.listdir(directory / name) if "a" in options.lower() or entry[0] != "."]
        heading = f"{name}:\n" if len(names) > 1 else ""
        sections.append(heading + describe(directory / name, sorted([".", "..", *entries] if "a" in options else entries)))
    return os.fsencode("\n".join(sections))


def _describe(name: str, status: os.stat_result, options: str) -> str:
    mode = status.st_mode
    if "F" in options:
        name += "/" if stat.S_ISDIR(mode) else "@" if stat.S_ISLNK(mode) else "*" if mode & 0o111 else ""
    return f"{stat.filemode(mode)} {status.st_size:10} {name}" if "l" in options else name
