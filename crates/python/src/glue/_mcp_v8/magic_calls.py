"""One call of a magic command: its arguments, and the variables that they can refer to."""

import getopt
import re
import shlex
from collections.abc import Callable
from io import StringIO
from string import Formatter
from types import FrameType
from typing import Any, NamedTuple

from . import cells, event_loop, runs

_LIKELY_VARIABLE = re.compile(r"(?<![${])\{(\w+)[}:.\[!]|\$(\w+)(?=[^']*$)")


class UsageError(ValueError):
    """A magic command cannot follow its arguments."""


class Invocation(NamedTuple):
    name: str
    arguments: str
    # The rest of the cell, for a command that starts with %%.
    body: str
    frame: FrameType

    def compile(self, source: str, line_offset: int = 0) -> Callable[[], object]:
        lines = ["\n"] * (self.frame.f_lineno + line_offset - 1) + StringIO(source).readlines()
        return self.compile_lines(lines, self.frame.f_code.co_filename)

    def compile_lines(self, lines: list[str], name: str) -> Callable[[], object]:
        statements, expression = cells.compile_lines(lines, name)
        runs.current.code += (statements, expression)

        def evaluate() -> object:
            value = None
            for code in filter(None, (statements, expression)):
                value = eval(code, self.frame.f_globals, self.frame.f_locals)
                value = event_loop.wait(value) if cells.is_async(code) else value
            return value if expression else None

        return evaluate

    def variables(self) -> dict[str, Any]:
        return self.frame.f_globals | dict(self.frame.f_locals)

    def expanded(self) -> str:
        """Replaces `{expression}` and `$variable`. As in IPython, nothing is replaced if one of them fails."""
        variables = self.variables()
        parts: list[tuple[str, str | None]] = []
        try:
            for literal, field, specification, conversion in Formatter().parse(self.arguments):
                parts += _split_variables(literal)
                if field is not None:
                    # A colon belongs to the expression, as in a slice.
                    parts.append((f"{field}:{specification}" if specification else field, conversion or ""))
            return "".join(text if conversion is None else _evaluate(text, conversion, variables) for text, conversion in parts)
        except Exception as error:
            if any((braced or plain) in variables for braced, plain in _LIKELY_VARIABLE.findall(self.arguments)):
                runs.current.warn_once(
                    f"No variable was replaced in `{self.arguments[:200]}`, because a part of it is not valid Python "
                    f"({type(error).__name__}: {str(error)[:200]}). As in IPython, write `{{{{`, `}}}}` and `$$` for the shell's own."
                )
            return self.arguments

    def parse(
        self, short: str = "", *long: str, operands_max: int | None = 0, words: list[str] | None = None
    ) -> tuple[dict[str, str], list[str]]:
        """Returns the options, which are described as for `getopt`, and the operands. Refuses any other argument."""
        words = split_words(self.expanded()) if words is None else words
        try:
            # Without a limit, the operands are another program's arguments.
            options, operands = (getopt.getopt if operands_max is None else getopt.gnu_getopt)(words, short, long)
        except getopt.GetoptError as error:
            raise UsageError(f"{self.name}: {error} in this sandbox") from None
        if operands_max is not None and len(operands) > operands_max:
            raise UsageError(f"{self.name}: unexpected argument {operands[operands_max]!r}; quote an argument that contains spaces")
        return dict(options), operands


def split_words(text: str) -> list[str]:
    """Unlike for `shlex`, a comment starts only at the start of a word."""
    return shlex.split(re.sub(r"""('[^']*'|"[^"]*")|(?:^|\s)#.*""", r"\1", text))


def _split_variables(text: str) -> list[tuple[str, str | None]]:
    """Returns literal texts with None, and expressions with an empty conversion."""
    parts: list[tuple[str, str | None]] = []
    position = 0
    for match in re.finditer(r"\$(\$?[\w.]+)", text):
        # IPython looks for the closing quote only up to the next brace.
        if text.count("'", match.end()) % 2 == 0:
            parts += [(text[position : match.start()], None), (match[1], None if match[1].startswith("$") else "")]
            position = match.end()
    return [*parts, (text[position:], None)]


def _evaluate(expression: str, conversion: str, variables: dict[str, Any]) -> str:
    return format(Formatter().convert_field(eval(expression, variables), conversion or None))
