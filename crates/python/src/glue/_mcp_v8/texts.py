"""The text of a value: its `repr`, without the cost of printing a huge collection in full."""

import inspect
import re
import sys
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Collection
from contextlib import suppress
from itertools import islice
from types import FunctionType
from typing import Any

from . import cells, figures, hooks

ITEMS_MAX = 1000
DEPTH_MAX = 40
# Converting an integer to decimal takes more than linear time.
INTEGER_BITS_MAX = 400_000

_BRACKETS: dict[type, tuple[str, str]] = {
    list: ("[", "]"),
    tuple: ("(", ")"),
    dict: ("{", "}"),
    set: ("{", "}"),
    frozenset: ("frozenset({", "})"),
}
_OTHER_COLLECTIONS = frozenset({Counter, OrderedDict, defaultdict, deque, type({}.keys()), type({}.values()), type({}.items())})


def install() -> None:
    # pandas would otherwise hide the columns that do not fit a terminal of 80 characters.
    hooks.after_import("pandas", lambda pandas: pandas.set_option("display.max_columns", 30, "display.width", 160))


def describe(value: object, bytes_max: int) -> tuple[str, bool]:
    """Returns the text, and whether it was cut to fit."""
    if type(value) is int:
        return cut(integer_text(value), bytes_max)
    return cut(_Printer(bytes_max).format(value), bytes_max)


def describe_variable(value: object, bytes_max: int) -> str:
    if type(value) is FunctionType and value.__code__.co_filename in cells.sources:
        with suppress(Exception):
            lines = cells.sources[value.__code__.co_filename][value.__code__.co_firstlineno - 1 :]
            return cut("".join(inspect.getblock(lines)).strip(), bytes_max)[0]
    return cut(_VariablePrinter(bytes_max).format(value), bytes_max)[0]


def cut(text: str, bytes_max: int) -> tuple[str, bool]:
    """Removes the middle of a text that is too long, and returns whether it did."""
    if len(text) <= bytes_max and text.isascii():
        return text, False
    if len(text) > 2 * bytes_max + 2:
        text = text[: bytes_max + 1] + text[-bytes_max - 1 :]
    data = text.encode(errors="backslashreplace")
    if len(data) <= bytes_max:
        return data.decode(), False
    marker = " ... [truncated] ... "[:bytes_max]
    half = (bytes_max - len(marker)) // 2
    return data[:half].decode(errors="ignore") + marker + data[len(data) - half :].decode(errors="ignore"), True


def integer_text(value: int) -> str:
    if value.bit_length() > INTEGER_BITS_MAX:
        return f"<int of {value.bit_length()} bits>"
    try:
        return repr(value)
    except ValueError:
        digits_max = sys.get_int_max_str_digits()
        sys.set_int_max_str_digits(0)
        try:
            return repr(value)
        finally:
            sys.set_int_max_str_digits(digits_max)


class _Printer:
    def __init__(self, chars_max: int) -> None:
        self._chars_max = chars_max
        self._chars_left = chars_max
        self._ancestors: list[int] = []

    def format(self, value: Any) -> str:
        kind = type(value)
        try:
            if kind in _BRACKETS and value:
                opening, closing = ("(", ",)") if kind is tuple and len(value) == 1 else _BRACKETS[kind]
                return opening + self._format_items(value) + closing
            if kind in _OTHER_COLLECTIONS and len(value) > ITEMS_MAX:
                opening, closing = "{}" if isinstance(value, dict) else "[]"
                return f"{kind.__name__}({opening}{self._format_items(value)}{closing})"
            if self._ancestors and figures.is_whole_image(value):
                text = f"<image, {len(value)} bytes>"
            elif kind in (str, bytes, bytearray):
                # `cut` removes the place where the two ends meet.
                keep = self._chars_max + 1
                text = repr(value[:keep] + value[-keep:] if len(value) > 2 * keep else value)
            elif kind is int:
                text = integer_text(value)
            else:
                return self._format_object(value)
        except Exception as error:
            text = f"<{kind.__name__} object, whose repr() raised {type(error).__name__}>"
        self._chars_left -= len(text)
        return text

    def _format_object(self, value: object) -> str:
        text = repr(value)
        self._chars_left -= len(text)
        return text

    def _format_items(self, value: Any) -> str:
        if not isinstance(value, dict):
            return self._join(value, value, self.format)
        pairs = value.most_common() if isinstance(value, Counter) else value.items()
        return self._join(value, pairs, lambda pair: f"{self.format(pair[0])}: {self.format(pair[1])}")

    def _join(self, owner: object, items: Collection[Any], format_item: Callable[[Any], str]) -> str:
        if id(owner) in self._ancestors or len(self._ancestors) >= DEPTH_MAX:
            return "..."
        parts = []
        self._ancestors.append(id(owner))
        try:
            for item in islice(items, ITEMS_MAX):
                if self._chars_left < 0:
                    break
                parts.append(format_item(item))
                self._chars_left -= len(", ")
        finally:
            self._ancestors.pop()
        if len(parts) < len(items):
            parts.append(f"... {len(items) - len(parts)} more items")
        return ", ".join(parts)


class _VariablePrinter(_Printer):
    """Diffs print and compare these texts, so they show an instance's attributes and omit its address."""

    def _format_object(self, value: object) -> str:
        kind = type(value)
        if all(base.__module__ == "__main__" for base in kind.__mro__[:-1]) and kind.__dictoffset__:
            attributes = self._join(value, vars(value).items(), lambda pair: f"{pair[0]}={self.format(pair[1])}")
            return f"{kind.__name__}({attributes})"
        return re.sub(r" at 0x[0-9a-fA-F]+", "", super()._format_object(value))
