"""Runs a simple shell line that starts this interpreter, which a real shell cannot do."""

import glob
import os
import re
import shlex
import time
from dataclasses import replace

from . import file_utilities
from .commands import Command, Outcome, execute, pass_on, python_arguments

_TOKEN = re.compile(r"""\s*?(&&|\|\||[;|\n]|2>&1|[12&]?>>?|<|(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^\s;|&<>()'"\\])+)""", re.DOTALL)
_ASSIGNMENT = re.compile(r"[A-Za-z_]\w*=")
_SEPARATORS = ("&&", "||", ";", "\n", "|")
_REDIRECTION = re.compile(r"[12&]?>>?|<")
# These affect later commands, so the whole line needs one shell.
_SHELL_WORDS = ("export", "source", ".", "set", "unset", "exit", "exec", "for", "while", "until", "if", "case", "{", "pushd", "umask")

# The separator before a command, and its unparsed words.
type Step = tuple[str, list[str]]


def parse(line: str, command: Command) -> list[Step] | None:
    """Returns None unless the line is simple enough, and one of its programs runs in this interpreter."""
    steps: list[Step] = [(";", [])]
    rest = line.strip()
    while rest:
        match = _TOKEN.match(rest)
        if match is None or rest.lstrip().startswith("<<"):
            return None
        rest = rest[match.end() :]
        if match[1].startswith("#"):
            rest = "".join(rest.partition("\n")[1:])
        elif match[1] not in _SEPARATORS:
            steps[-1][1].append(match[1])
        elif steps[-1][1]:
            steps.append((match[1], []))
    steps = [step for step in steps if step[1]]
    has_internal = False
    for _, tokens in steps:
        program = _program(tokens)
        is_internal = _is_internal(program, command)
        has_internal |= is_internal
        if not program or program in _SHELL_WORDS or any("$?" in token for token in tokens) or _REDIRECTION.fullmatch(tokens[-1]):
            return None
        if (is_internal or program == "cd") and any(map(_has_expansion, tokens)):
            return None
    return steps if has_internal else None


def _is_internal(program: str, command: Command) -> bool:
    return python_arguments([program], command) is not None or (program in file_utilities.PROGRAMS and not command.has_sandbox)


def _has_expansion(token: str) -> bool:
    parts = re.findall(r"""'[^']*'|("(?:[^"\\]|\\.)*")|\\.|(.)""", token, re.DOTALL)
    return any(re.search(r"[$`]", quoted) or re.search(r"[$`]", plain) for quoted, plain in parts)


def _expand_pattern(token: str, directory: str) -> list[str]:
    """As in a shell, only unquoted wildcards match, and a pattern without a match stays as it is."""
    parts = re.findall(r"""('[^']*'|"(?:[^"\\]|\\.)*"|\\.)|(.)""", os.path.expanduser(token), re.DOTALL)
    if not any(plain in ("*", "?", "[") for _, plain in parts):
        return [_unquote(token)]
    pattern = "".join(plain or glob.escape("".join(shlex.split(quoted))) for quoted, plain in parts)
    return sorted(glob.glob(pattern, root_dir=directory)) or [_unquote(token)]


def _unquote(token: str) -> str:
    return "".join(shlex.split(os.path.expanduser(token)))


def _program(tokens: list[str]) -> str:
    return next((_unquote(token) for token in tokens if not _ASSIGNMENT.match(token)), "")


def run(shell: str, steps: list[Step], command: Command) -> Outcome:
    output = errors = b""
    last = Outcome(0, b"", b"")
    is_skipped = False
    end_time = None if command.timeout_secs is None else time.time() + command.timeout_secs
    for (separator, tokens), (next_separator, _) in zip(steps, [*steps[1:], (";", [])], strict=True):
        if separator != "|":
            is_skipped = separator == ("&&" if last.status else "||")
        if is_skipped or last.status is None:
            continue
        if separator == "|":
            command = replace(command, input=last.stdout)
        else:
            output += last.stdout
        if tokens[0] == "cd":
            directory = os.path.join(command.directory, _expand_pattern(tokens[1] if tokens[1:] else "~", command.directory)[0])
            last = Outcome(0, b"", b"") if os.path.isdir(directory) else Outcome(1, b"", f"cd: no directory {directory}\n".encode())
            last = pass_on(last, command)
            command = command if last.status else replace(command, directory=os.path.realpath(directory))
        else:
            merges_errors = command.merges_errors and next_separator != "|"
            timeout_secs = end_time and end_time - time.time()
            inherited = command.inherited - {1} if next_separator == "|" else command.inherited
            last = _run_step(shell, tokens, replace(command, merges_errors=merges_errors, timeout_secs=timeout_secs, inherited=inherited))
            command = replace(command, input=b"")
        if command.merges_errors:
            output += pass_on(Outcome(0, last.stderr, b""), command).stdout
        else:
            errors += last.stderr
    return Outcome(last.status, output + last.stdout, errors)


def _run_step(shell: str, tokens: list[str], command: Command) -> Outcome:
    if not _is_internal(_program(tokens), command):
        return execute([shell, "-c", " ".join(tokens)], command)
    words: list[str] = []
    # For each stream, the number of a stream of the whole line, or a path and a mode.
    targets: dict[int, int | tuple[str, str]] = {1: 1, 2: 1 if command.merges_errors else 2}
    remaining = iter(tokens)
    for token in remaining:
        if token == "2>&1":
            targets[2] = targets[1]
        elif token == "<":
            with open(os.path.join(command.directory, _unquote(next(remaining))), "rb") as source:
                command = replace(command, input=source.read())
        elif _REDIRECTION.fullmatch(token):
            target = (os.path.join(command.directory, _unquote(next(remaining))), "ab" if token.endswith(">>") else "wb")
            targets |= dict.fromkeys({"2": [2], "&": [1, 2]}.get(token[0], [1]), target)
        elif not words and _ASSIGNMENT.match(token):
            name, _, value = _unquote(token).partition("=")
            command = replace(command, environment=command.environment | {name: value})
        else:
            words += _expand_pattern(token, command.directory)
    inherited = frozenset(number for number in command.inherited if targets[number] == number)
    outcome = execute(words, replace(command, merges_errors=targets[1] == targets[2], inherited=inherited))
    contents = {targets[2]: outcome.stderr, targets[1]: outcome.stdout}
    for destination, data in contents.items():
        if isinstance(destination, tuple):
            with open(*destination) as file:
                file.write(data)
    return pass_on(Outcome(outcome.status, contents.get(1, b""), contents.get(2, b"")), command)
