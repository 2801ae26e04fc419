"""Replaces IPython's magic commands and shell escapes with calls, each on its own line, so that line numbers stay valid."""

import re
import tokenize
from collections import deque
from io import StringIO

from .magics import COMMANDS

_COMMAND = re.compile(
    r"(?P<start>\s*(?:[^\s!%#=][^#=]*=\s*)?)(?P<name>!!?|%%?\w+|pip3?(?=\s+install\b))(?P<arguments>.*)",
    re.DOTALL,
)
_HELP = re.compile(r"(?P<start>\s*)(?P<before>\?{0,2})(?P<name>[^\W\d][\w.]*)(?P<after>\?{0,2})\s*")


def translate(lines: list[str]) -> str | None:
    """Returns None if there is no supported command."""
    translated: list[str] = []
    index = 0
    has_command = False
    while index < len(lines):
        end = index + 1
        while end < len(lines) and lines[end - 1].endswith("\\\n"):
            end += 1
        command = _parse("".join(lines[index:end]).replace("\\\n", " "))
        if command is None or not _is_complete("".join([*translated, command[0], "0\n"])):
            translated += lines[index:end]
        else:
            start, name, arguments = command
            body = "".join(lines[end:]) if name.startswith("%%") else ""
            translated += [
                start,
                f"__import__('_mcp_v8.magics').magics.run({name!r}, {arguments.strip()!r}, {body!r})",
                "\n" * (end - index),
            ]
            has_command = True
            if name.startswith("%%"):
                break
        index = end
    return "".join(translated) if has_command else None


def _parse(line: str) -> tuple[str, str, str] | None:
    """Returns the indentation with any assignment, the command's name, and its arguments."""
    if (match := _HELP.fullmatch(line)) and (marks := match["before"] or match["after"]):
        return match["start"], "%pinfo" if marks == "?" else "%pinfo2", match["name"]
    if (match := _COMMAND.fullmatch(line)) is None:
        return None
    is_captured = match["name"] == "!!" or (match["name"] == "!" and "=" in match["start"])
    name = "%sx" if is_captured else match["name"]
    return (match["start"], name, match["arguments"]) if name in COMMANDS else None


def _is_complete(source: str) -> bool:
    """Whether the source ends outside all strings and brackets."""
    try:
        deque(tokenize.generate_tokens(StringIO(source).readline), maxlen=0)
    except tokenize.TokenError, SyntaxError:
        return False
    return True
