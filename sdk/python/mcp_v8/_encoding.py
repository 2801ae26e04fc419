"""Converts Python values to JSON. A value is converted exactly, or refused with its path."""

import base64
import dataclasses
import enum
import io
import json
import math
import re
import sys
from collections import UserString
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence, Set, ValuesView
from datetime import datetime, timedelta
from pathlib import PurePath
from typing import Any

from pydantic_core import to_jsonable_python

from .errors import ConversionError, Error

# The server accepts less, so this only ends cycles.
DEPTH_MAX = 200
CYCLE_STEPS_SHOWN = 8
JSON_SCALARS = {str, int, bool, type(None)}
# The name of a value, followed by the keys and indexes that lead to a part of it.
ValuePath = tuple[str | int, ...]


def encode(value: Any, name: str = "value") -> bytes:
    """Returns a value as JSON text. Errors refer to it as `name`."""
    return serialize(to_json(value, name))


def decode(response: bytes | bytearray) -> Any:
    """Parses the JSON of a successful response."""
    try:
        return json.loads(response)
    except RecursionError:
        raise Error(
            "the server has completed the request, but its result is nested too deeply for Python's JSON parser; "
            "return a flatter value, or return it as a string of JSON"
        ) from None


def encode_fields(fields: Mapping[str, Any]) -> bytes:
    """Returns a request body without the fields that are None."""
    body = {name: value for name, value in fields.items() if value is not None}
    if "stdin" in body:
        body["stdin"] = _contents(body["stdin"], "stdin")
    if "files" in body:
        body["files"] = {path: _contents(data, f"files[{path!r}]") for path, data in body["files"].items()}
    return serialize({name: to_json(value, name) for name, value in body.items()})


def file_bytes(data: object, name: str) -> bytes:
    if isinstance(data, bytes | bytearray | memoryview):
        return bytes(data)
    if not isinstance(data, str):
        raise ConversionError(name, f"expected str or bytes, but got {type(data).__name__}; read or serialize it first")
    try:
        return data.encode()
    except UnicodeEncodeError as error:
        raise ConversionError(name, f"character {error.start} is a lone surrogate; pass bytes") from None


def to_json(value: Any, name: str) -> Any:
    """Returns a value as dictionaries, lists and scalars."""
    return _convert(value, (name,))


def serialize(converted: Any) -> bytes:
    text = json.dumps(converted, allow_nan=False, ensure_ascii=False, separators=(",", ":"))
    # Escapes would count towards the size limits, so only lone surrogates get one.
    return text.encode(errors="backslashreplace")


def _contents(data: object, name: str) -> str | dict[str, str]:
    encoded = file_bytes(data, name)
    return data if isinstance(data, str) else {"base64": base64.b64encode(encoded).decode()}


def _refusal(path: ValuePath, reason: str) -> ConversionError:
    steps = (f".{step}" if isinstance(step, str) and step.isidentifier() else f"[{step!r}]" for step in path[1:])
    return ConversionError(f"{path[0]}{''.join(steps)}", reason)


def _convert(value: Any, path: ValuePath) -> Any:
    if type(value) in JSON_SCALARS:
        return value
    if isinstance(value, float):
        return _convert_float(value, path)
    if len(path) > DEPTH_MAX:
        raise _refusal(path[:CYCLE_STEPS_SHOWN], "it contains itself, or is nested too deeply")
    if type(value) is list:
        return [_convert(item, (*path, index)) for index, item in enumerate(value)]
    if type(value) is dict:
        return _convert_pairs(value.items(), path)
    try:
        simpler = _simplify(value, path)
    except ConversionError:
        raise
    except (TypeError, ValueError) as error:
        raise _refusal(path, f"can't convert {type(value).__name__} to JSON: {error}") from error
    return _convert_pairs(simpler.items, path) if isinstance(simpler, _Pairs) else _convert(simpler, path)


def _convert_float(value: float, path: ValuePath) -> float | None:
    if math.isfinite(value):
        return value
    # Within rows and columns, NaN marks a missing value. By itself, it is a failed calculation.
    if math.isnan(value) and len(path) > 1:
        return None
    raise _refusal(path, f"JSON has no {value}; use None or a string")


def _convert_pairs(pairs: Iterable[tuple[Any, Any]], path: ValuePath) -> dict[str, Any]:
    converted = {}
    for key, item in pairs:
        name = key if type(key) is str else _convert(key, (*path, repr(key)))
        if not isinstance(name, str):
            if isinstance(name, list | dict):
                raise _refusal(path, f"the key {key!r} is not a scalar; join its parts into a string")
            name = json.dumps(name)
        if name in converted:
            raise _refusal(path, f"two keys or columns are named {name!r}; rename one")
        converted[name] = _convert(item, (*path, name))
    return converted


@dataclasses.dataclass
class _Pairs:
    """The members of an object. A dictionary would hide duplicate keys."""

    items: Iterable[tuple[Any, Any]]


def _simplify(value: Any, path: ValuePath) -> Any:
    """Returns an equivalent of a more basic type, whose parts may still need conversion."""
    if isinstance(value, _Pairs):
        return value
    # An application that has such values has imported their packages.
    for package, simplify in ("numpy", _simplify_numpy), ("pandas", _simplify_pandas):
        if (module := sys.modules.get(package)) and (simpler := simplify(module, value)) is not NotImplemented:
            return simpler
    if isinstance(value, type | io.IOBase):
        raise TypeError("it is not data")
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, timedelta):
        return _duration_in_days(value)
    if isinstance(value, PurePath | UserString):
        return str(value)
    if isinstance(value, str):
        return str.__str__(value)
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value).decode()
    if hasattr(value, "__pydantic_serializer__"):
        return _dump_model(value, path)
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, Mapping):
        return _Pairs(value.items())
    if isinstance(value, Collection) and hasattr(value, "keys"):
        return _columns(value)
    if isinstance(value, Sequence | Set | ValuesView | Iterator):
        return list(value)
    return to_jsonable_python(value)


def _columns(row: Any) -> _Pairs:
    """Reads a database's row, by position if possible: sqlite3.Row ignores the case of names."""
    return _Pairs([(name, row[index if isinstance(row, Sequence) else name]) for index, name in enumerate(row.keys())])


def _dump_model(model: Any, path: ValuePath) -> Any:
    """Applies a pydantic model's own aliases and serializers."""
    fields = model.__pydantic_serializer__.to_python(model, by_alias=True, warnings=False)
    try:
        dumped = to_jsonable_python(model, fallback=lambda part: _convert(part, path))
    except (TypeError, ValueError):
        # pydantic does not name the field, so look for it.
        _convert(fields, path)
        _correct_dump(fields, fields, path)
        raise
    return _correct_dump(fields, dumped, path)


def _correct_dump(original: Any, dumped: Any, path: ValuePath) -> Any:
    """Corrects durations, and refuses what else pydantic alters or fails on: infinities, pandas times and keys that become equal."""
    if dumped is None and isinstance(original, float):
        _convert_float(original, path)
    elif isinstance(original, datetime | timedelta) and (excess := getattr(original, "nanosecond", getattr(original, "nanoseconds", 0))):
        # NaT has NaN nanoseconds. The field may have a serializer that handles both cases.
        if dumped is original or (not math.isnan(excess) and dumped == to_jsonable_python(original)):
            raise _refusal(path, f"pydantic can't serialize {original!r} exactly; use a dictionary or a dataclass")
    elif isinstance(original, timedelta) and dumped == to_jsonable_python(original):
        return _duration_in_days(original)
    elif isinstance(original, dict) and isinstance(dumped, dict):
        if len(dumped) < len(original):
            _convert_pairs(dict.fromkeys(original).items(), path)
        for item, (key, dumped_item) in zip(original.values(), dumped.items(), strict=False):
            dumped[key] = _correct_dump(item, dumped_item, (*path, key))
    elif isinstance(original, list | tuple) and isinstance(dumped, list):
        for index, (item, dumped_item) in enumerate(zip(original, dumped, strict=False)):
            dumped[index] = _correct_dump(item, dumped_item, (*path, index))
    return dumped


def _simplify_numpy(numpy: Any, value: Any) -> Any:
    if not isinstance(value, numpy.ndarray | numpy.generic):
        return NotImplemented
    if value is numpy.ma.masked:
        return None
    if value.ndim:
        # `tolist` would turn times into plain integers, and drop the names of fields.
        return list(value) if value.dtype.kind in "mMV" else value.tolist()
    if value.dtype.names:
        return {name: value[name] for name in value.dtype.names}
    item = value.item()
    if item is None:
        return None
    if value.dtype.kind == "M":
        return str(value)
    if value.dtype.kind == "m" and not isinstance(item, timedelta):
        return _duration(int(value.astype("timedelta64[ns]", casting="safe").item()))
    if isinstance(item, numpy.generic):
        if value.dtype.kind != "f" or (float(item) != item and not numpy.isnan(item)):
            raise ValueError("a JavaScript number is less precise")
        return float(item)
    return item


def _simplify_pandas(pandas: Any, value: Any) -> Any:
    if value is pandas.NA or value is pandas.NaT:
        return None
    if isinstance(value, pandas.DataFrame):
        has_row_numbers = value.index.name is None and value.index.equals(pandas.RangeIndex(len(value)))
        table = value if has_row_numbers and len(value.columns) else _with_index_columns(value)
        columns = list(table.columns)
        return [_Pairs(zip(columns, row, strict=True)) for row in table.itertuples(index=False, name=None)]
    if isinstance(value, pandas.Series):
        return _Pairs(value.items())
    if isinstance(value, pandas.Index | pandas.api.extensions.ExtensionArray):
        return list(value)
    if isinstance(value, pandas.Period | pandas.Interval):
        return str(value)
    # pydantic would drop the nanoseconds.
    if isinstance(value, pandas.Timestamp) and value.nanosecond:
        return value.isoformat()
    if isinstance(value, pandas.Timedelta):
        return _duration(value.value) if value.nanoseconds else value.to_pytimedelta()
    return NotImplemented


def _with_index_columns(frame: Any) -> Any:
    """Moves a data frame's index into columns, except for the levels that a column already repeats."""
    levels = [
        level
        for level, name in enumerate(frame.index.names)
        if name not in frame.columns or not frame.index.get_level_values(level).to_series(index=frame.index).equals(frame[name])
    ]
    return frame.reset_index(level=levels, allow_duplicates=True) if levels else frame


def _duration_in_days(duration: timedelta) -> str:
    """pydantic writes 365 days as a year, whose length in ISO 8601 depends on the calendar."""
    return re.sub(r"\d+Y(\d+D)?", f"{abs(duration).days}D", to_jsonable_python(duration))


def _duration(nanoseconds: int) -> str:
    seconds, fraction = divmod(abs(nanoseconds), 10**9)
    return f"{'-' if nanoseconds < 0 else ''}PT{seconds}.{fraction:09}S"
