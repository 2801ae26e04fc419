"""Converts Python values to JSON. A result that has no JSON form is only text, and any other such value is an error."""

import dataclasses
import re
import sys
from collections import UserString
from collections.abc import Collection, Mapping, Sequence, Set, ValuesView
from contextlib import suppress
from enum import Enum
from json.encoder import encode_basestring
from math import isfinite
from pathlib import PurePath
from types import SimpleNamespace
from typing import Any

from . import figures, texts

SAFE_INTEGER_MAX = 2**53 - 1
# Common JSON parsers accept 128 levels, and a response adds some of its own.
DEPTH_MAX = 100
CHANGES_NAMED_MAX = 5
FALLBACK_BYTES_MAX = 200
ARGUMENT_BYTES_MAX = 256 * 2**20

_SURROGATE = re.compile(r"[\ud800-\udfff]")


class TooLargeError(ValueError):
    """The JSON would exceed its size limit."""


class _NoJsonError(Exception):
    """The value is not data, so nobody expects JSON or a warning."""


def to_json(value: object) -> str:
    """Returns complete JSON, or raises TypeError or ValueError."""
    return _Encoder(ARGUMENT_BYTES_MAX, is_strict=True).document(value)


def result_json(value: object, bytes_max: int, warnings: list[str]) -> str | None:
    """Returns None if the value has no JSON form. Raises only TooLargeError."""
    if type(value) is int and abs(value) <= SAFE_INTEGER_MAX and len(digits := repr(value)) <= bytes_max:
        return digits
    encoder = _Encoder(bytes_max, is_strict=False)
    try:
        document = encoder.document(value)
    except TooLargeError:
        raise
    except _NoJsonError:
        return None
    except Exception as error:
        warnings.append(f"The result is available only as text: {texts.cut(str(error), 2 * FALLBACK_BYTES_MAX)[0]}.")
        return None
    if encoder.changes:
        unnamed = encoder.change_count - len(encoder.changes)
        more = f", and {unnamed} more" if unnamed else ""
        warnings.append(f"JSON cannot hold some values of the result: {', '.join(encoder.changes)}{more}.")
    return document


def _is_instance(value: object, module: str, *names: str) -> bool:
    """Does not import the module: until something does, no instance exists."""
    loaded = sys.modules.get(module)
    return loaded is not None and isinstance(value, tuple(getattr(loaded, name, ()) for name in names))


def _exact_string(value: Any) -> str | None:
    """The conventional string for a date, a decimal number or a similar value."""
    if _is_instance(value, "datetime", "date", "time"):
        return str(value.isoformat())
    if _is_instance(value, "datetime", "timedelta"):
        span = abs(value)
        seconds = f"{span.seconds % 60}.{span.microseconds:06}{getattr(span, 'nanoseconds', 0):03}".rstrip("0").rstrip(".")
        return f"{'-' if value.days < 0 else ''}P{span.days}DT{span.seconds // 3600}H{span.seconds // 60 % 60}M{seconds}S"
    is_exact = (
        isinstance(value, PurePath)
        or _is_instance(value, "decimal", "Decimal")
        or _is_instance(value, "fractions", "Fraction")
        or _is_instance(value, "uuid", "UUID")
        or _is_instance(value, "numpy", "datetime64", "timedelta64", "longdouble", "dtype")
        or _is_instance(value, "pandas", "Period", "Interval")
        or _is_instance(value, "pandas.api.extensions", "ExtensionDtype")
    )
    return str(value) if is_exact else None


def _is_missing(value: Any) -> bool:
    return (
        _is_instance(value, "pandas.api.typing", "NAType", "NaTType")
        or _is_instance(value, "numpy.ma.core", "MaskedConstant")
        or (_is_instance(value, "numpy", "datetime64", "timedelta64") and value != value)
    )


def _key_text(key: Any) -> str:
    if type(key) is str:
        return key
    if key is None or isinstance(key, bool):
        return "null" if key is None else str(key).lower()
    if isinstance(key, Enum):
        return _key_text(key.value)
    if type(key) is int:
        return str(key)
    return _exact_string(key) or str(key)


def _column_values(column: Any) -> list[Any]:
    """The values of a Series, index or pandas array. In those, NaN means that a value is missing."""
    return [None if isinstance(item, float) and item != item else item for item in column.tolist()]


class _Encoder:
    def __init__(self, bytes_max: int, *, is_strict: bool) -> None:
        self.changes: list[str] = []
        self.change_count = 0
        self._bytes_max = bytes_max
        self._chars_left = bytes_max
        self._is_strict = is_strict
        self._path: list[str | int] = []
        self._ancestors: set[int] = set()

    def document(self, value: object) -> str:
        text = self._encode(value)
        if not text.isascii():
            text, count = _SURROGATE.subn("\ufffd", text)
            if count:
                self._record_change("a lone surrogate in a string", "U+FFFD")
            self._expect(len(text.encode()) - len(text))
        return text

    def _expect(self, chars: int) -> None:
        """Fails before any work is spent on a value that needs at least this much room."""
        if chars > self._chars_left:
            raise TooLargeError(f"the value exceeds {self._bytes_max} bytes as JSON")

    def _spend(self, chars: int) -> None:
        self._expect(chars)
        self._chars_left -= chars

    def _location(self) -> str:
        steps = "".join(f"[{step!r}]" for step in self._path)
        return ("value" if self._is_strict else "result") + texts.cut(steps, FALLBACK_BYTES_MAX)[0]

    def _record_change(self, what: str, replacement: str) -> None:
        if self._is_strict:
            raise ValueError(f"JSON cannot hold {self._location()} ({what})")
        self.change_count += 1
        if len(self.changes) < CHANGES_NAMED_MAX:
            self.changes.append(f"{self._location()} ({what}) became {replacement}")

    def _encode(self, value: Any) -> str:
        kind = type(value)
        if kind is str:
            self._expect(len(value))
            text = encode_basestring(value)
        elif kind is int:
            text = repr(value) if abs(value) <= SAFE_INTEGER_MAX else self._large_integer(value)
        elif kind is float:
            text = repr(value) if isfinite(value) else self._non_finite(value)
        elif kind is bool:
            text = "true" if value else "false"
        elif value is None:
            text = "null"
        else:
            if id(value) in self._ancestors:
                raise ValueError(f"{self._location()} is a circular reference")
            if len(self._path) >= DEPTH_MAX:
                raise ValueError(f"the value has more than {DEPTH_MAX} levels of nesting")
            self._ancestors.add(id(value))
            text = self._array(value) if kind is list or kind is tuple else self._other(value)
            self._ancestors.remove(id(value))
            return text
        self._spend(len(text))
        return text

    def _large_integer(self, value: int) -> str:
        if value.bit_length() > texts.INTEGER_BITS_MAX:
            raise ValueError(f"{self._location()} is an integer of more than {texts.INTEGER_BITS_MAX} bits")
        if self._is_strict:
            return texts.integer_text(value)
        # Many clients would round the number.
        self._record_change("an integer of more than 53 bits", "a string")
        return f'"{texts.integer_text(value)}"'

    def _non_finite(self, value: float) -> str:
        if not self._path and not self._is_strict:
            raise _NoJsonError
        self._record_change(repr(value), "null")
        return "null"

    def _array(self, items: Collection[Any]) -> str:
        self._expect(2 * len(items))
        self._spend(max(len(items) + 1, 2))
        parts = []
        self._path.append(0)
        for index, item in enumerate(items):
            self._path[-1] = index
            parts.append(self._encode(item))
        self._path.pop()
        return f"[{','.join(parts)}]"

    def _object(self, keys: Collection[Any], items: Collection[Any]) -> str:
        self._expect(5 * len(keys))
        names = [_key_text(key) for key in keys]
        if len({name if name.isascii() else _SURROGATE.sub("\ufffd", name) for name in names}) < len(names):
            self._record_change("duplicate keys", "a list of [key, value] pairs")
            return self._array(list(zip(keys, items, strict=True)))
        self._spend(max(2 * len(names) + 1, 2))
        parts = []
        self._path.append("")
        for name, item in zip(names, items, strict=True):
            self._path[-1] = name
            parts.append(f"{self._encode(name)}:{self._encode(item)}")
        self._path.pop()
        return "{" + ",".join(parts) + "}"

    def _other(self, value: Any) -> str:
        if isinstance(value, dict | Mapping):
            return self._object(value.keys(), value.values())
        if isinstance(value, Enum):
            return self._encode(value.value)
        for base, convert in (str, str.__str__), (int, int.__int__), (float, float.__float__):
            if isinstance(value, base):
                return self._encode(convert(value))  # type: ignore[arg-type]
        if _is_missing(value):
            return self._encode(None)
        if (text := _exact_string(value)) is not None:
            return self._encode(text)
        if _is_instance(value, "numpy", "ndarray"):
            return self._ndarray(value)
        if _is_instance(value, "numpy", "bool_", "integer", "floating"):
            return self._encode(value.item())
        if _is_instance(value, "numpy", "void") and value.dtype.names:
            return self._object(value.dtype.names, list(value))
        if _is_instance(value, "pandas", "DataFrame"):
            return self._data_frame(value)
        if _is_instance(value, "pandas", "Series"):
            self._expect(5 * len(value))
            return self._object(_column_values(value.index), _column_values(value))
        if _is_instance(value, "pandas", "Index") or _is_instance(value, "pandas.api.extensions", "ExtensionArray"):
            self._expect(2 * len(value))
            return self._array(_column_values(value))
        if (names := _field_names(value)) is not None:
            return self._object(names, [getattr(value, name) for name in names])
        if isinstance(value, set | frozenset):
            self._expect(2 * len(value))
            with suppress(TypeError):
                value = sorted(value)
        if isinstance(value, Sequence | Set | ValuesView) and not isinstance(value, bytes | bytearray | memoryview | UserString):
            return self._array(value)
        if not self._is_strict and (not self._path or figures.is_artist(value)):
            raise _NoJsonError
        raise TypeError(f"JSON cannot hold {self._location()} ({type(value).__name__})")

    def _ndarray(self, array: Any) -> str:
        if array.ndim == 0:
            return self._encode(array[()])
        self._expect(2 * max(array.size, len(array)))
        # `tolist` would turn times in nanoseconds into integers, and drop the names of fields.
        return self._array(array if array.dtype.kind in "mMV" else array.tolist())

    def _data_frame(self, frame: Any) -> str:
        index = frame.index
        names = [_key_text(label) for label in frame.columns]
        self._expect(len(frame) * (2 + sum(len(name) + 5 for name in names)))
        columns = [_column_values(column) for _, column in frame.items()]
        if index.names != [None] or index.tolist() != list(range(len(index))):
            defaults = ["index"] if index.nlevels == 1 else [f"level_{level}" for level in range(index.nlevels)]
            names[:0] = [default if name is None else _key_text(name) for name, default in zip(index.names, defaults, strict=True)]
            columns[:0] = [_column_values(index.get_level_values(level)) for level in range(index.nlevels)]
        rows = list(zip(*columns, strict=True)) if columns else [()] * len(frame)
        if len(set(names)) < len(names):
            self._record_change("duplicate column names", "an object with `columns` and `data`")
            return self._object(("columns", "data"), (names, rows))
        return self._array([dict(zip(names, row, strict=True)) for row in rows])


def _field_names(value: Any) -> Collection[str] | None:
    if dataclasses.is_dataclass(type(value)):
        return [field.name for field in dataclasses.fields(value)]
    if isinstance(value, SimpleNamespace):
        return vars(value)
    if _is_instance(value, "pydantic.main", "BaseModel"):
        return [name for name, _ in value]
    return getattr(value, "_fields", None) if isinstance(value, tuple) else None
