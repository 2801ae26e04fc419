"""Writes a statement's parameters as SQL literals, as psycopg2 does, so that each has the type of its Python value."""

import json
import math
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Any
from uuid import UUID

from pg8000.dbapi import ProgrammingError
from sqlalchemy.dialects.postgresql import MultiRange, Range

PLACEHOLDER = re.compile(r"%(?:%|(?:\((?P<name>[^)]+)\))?s)")
TOKEN = re.compile(
    rf"""{PLACEHOLDER.pattern}
    | (?P<quoted> (?<![\w$])[Ee]'(?:[^'\\]|\\.|'')*+' | '[^']*' | "[^"]*" )
    | (?P<comment> --[^\n\r]* | /\*.*?\*/ )
    | (?<![\w$]) (?P<tag> \$(?:[^\W\d]\w*)?\$ ) .*? (?P=tag)""",
    re.DOTALL | re.VERBOSE,
)
# In these places the server knows the type of an array, which for strings may be an enum or `uuid`.
ARRAY_OPERAND = re.compile(r"(?:\b(?:any|all)\s*\(|&&|@>|<@)\s*\Z", re.IGNORECASE)
ARRAY_OPERAND_CHARACTERS_MAX = 80
NUMBER = re.compile(r" ?-?[\d.]+(?:[Ee][-+]?\d+)?")

type Parameters = Mapping[str, object] | Sequence[object]


def interpolate(statement: str, parameters: Parameters) -> str:
    """Unlike psycopg2, this accepts a lone `%`, and lets no value end the quotes or the comment around its placeholder."""
    is_named = isinstance(parameters, Mapping)
    # With a surplus, `%s` in quotes is text, as in `like '%son'`.
    has_surplus = not is_named and sum(match[0] == "%s" for match in PLACEHOLDER.finditer(statement)) > len(parameters)
    used_count = 0

    def value_of(placeholder: re.Match[str]) -> object:
        nonlocal used_count
        if isinstance(parameters, Mapping):
            return parameters[placeholder["name"]]
        if used_count == len(parameters):
            raise ProgrammingError(f"the query has more placeholders than its {len(parameters)} parameters")
        used_count += 1
        return parameters[used_count - 1]

    def replace(placeholder: re.Match[str], enclosure: re.Match[str] | None = None) -> str:
        if placeholder[0] == "%%":
            return "%"
        if not parameters or is_named != bool(placeholder["name"]) or (enclosure and has_surplus):
            return placeholder[0]
        value = value_of(placeholder)
        return _enclosed(value, enclosure) if enclosure else _in_place(value, placeholder)

    def replace_token(token: re.Match[str]) -> str:
        return replace(token) if token[0].startswith("%") else PLACEHOLDER.sub(lambda match: replace(match, token), token[0])

    text = TOKEN.sub(replace_token, statement)
    if not is_named and used_count < len(parameters):
        raise ProgrammingError(f"the query has {used_count} placeholders for {len(parameters)} parameters; write each as %s")
    return text


def _in_place(value: object, placeholder: re.Match[str]) -> str:
    statement, (start, end) = placeholder.string, placeholder.span()
    is_strings = isinstance(value, list) and all(isinstance(item, str | None) for item in value)
    if is_strings and ARRAY_OPERAND.search(statement, max(start - ARRAY_OPERAND_CHARACTERS_MAX, 0), start):
        return _quote(_array_text(value))
    # A cast binds more tightly than a minus sign.
    return f"({literal(value)})" if statement.startswith("::", end) and not isinstance(value, list) else literal(value)


def _enclosed(value: object, enclosure: re.Match[str]) -> str:
    if enclosure["comment"]:
        return ""
    text = literal(value)
    if enclosure["tag"] and enclosure["tag"] in text:
        raise ProgrammingError(f"a parameter contains {enclosure['tag']}, which quotes its placeholder; choose another dollar quote")
    if enclosure["quoted"] and not NUMBER.fullmatch(text):
        raise ProgrammingError(f"a placeholder is inside the quotes {enclosure[0]:.100}; remove them, and join strings with ||")
    return text


def literal(value: object) -> str:
    """A subclass, such as an `IntEnum` or a pandas `Timestamp`, is written like its base."""
    for kind in type(value).__mro__:
        if write := WRITERS.get(kind):
            return write(value)
    numpy = sys.modules.get("numpy")
    if numpy and isinstance(value, numpy.generic) and value.dtype.kind in "biufmM":
        # With a finer unit, `item` returns an integer.
        is_fine = value.dtype.kind in "mM" and numpy.datetime_data(value.dtype)[0] not in ("Y", "M", "W", "D")
        if not isinstance(item := (value.astype(f"{value.dtype.kind}8[us]") if is_fine else value).item(), numpy.generic):
            return literal(item)
    advice = "pass its `value` or its `name`" if isinstance(value, Enum) else "convert it to a built-in type"
    raise ProgrammingError(f"can't adapt type {type(value).__name__!r}; {advice}")


def _quote(text: str) -> str:
    if "\0" in text:
        raise ValueError("A string literal cannot contain NUL (0x00) characters.")
    escaped = text.replace("'", "''").replace("\\", "\\\\")
    # This form means the same with either value of `standard_conforming_strings`.
    return f" E'{escaped}'" if "\\" in text else f"'{escaped}'"


def _number(text: str) -> str:
    """After a minus sign, another would start a comment."""
    return f" {text}" if text.startswith("-") else text


def _bytes(value: bytes | bytearray | memoryview) -> str:
    return rf" E'\\x{value.hex()}'::bytea"


def _address(value: object) -> str:
    return f"{_quote(str(value))}::{'cidr' if isinstance(value, IPv4Network | IPv6Network) else 'inet'}"


def _element_text(value: object) -> str:
    """An element of an array, or a bound of a range, in its text form."""
    text = str.__str__(value) if isinstance(value, str) else str(value)
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def _array_text(value: Any) -> str:
    if isinstance(value, list):
        return "{" + ",".join(map(_array_text, value)) + "}"
    return "NULL" if value is None else _element_text(value)


def _has_values(value: object) -> bool:
    return any(map(_has_values, value)) if isinstance(value, list) else value is not None


def _array(value: list[object]) -> str:
    """An array without values has no type of its own."""

    def nested(item: object) -> str:
        return f"[{','.join(map(nested, item))}]" if isinstance(item, list) else literal(item)

    return f"ARRAY{nested(value)}" if _has_values(value) else _quote(_array_text(value))


def _range_text(value: Any) -> str:
    if value.empty:
        return "empty"
    lower, upper = ("" if bound is None else _element_text(bound) for bound in (value.lower, value.upper))
    return f"{value.bounds[0]}{lower},{upper}{value.bounds[1]}"


def _range(value: Any) -> str:
    """A range of numbers stays untyped, because it fits three types."""
    bound = value.upper if value.lower is None else value.lower
    if isinstance(bound, datetime):
        return f"{_quote(_range_text(value))}::{'tstzrange' if bound.tzinfo else 'tsrange'}"
    return _quote(_range_text(value)) + ("::daterange" if isinstance(bound, date) else "")


WRITERS: dict[type, Callable[[Any], str]] = {
    type(None): lambda _value: "NULL",
    bool: lambda value: "true" if value else "false",
    int: lambda value: _number(int.__repr__(value)),
    float: lambda value: _number(float.__repr__(value)) if math.isfinite(value) else f"'{float(value)}'::float",
    Decimal: lambda value: _number(Decimal.__str__(value)) if value.is_finite() else f"'{'NaN' if value.is_nan() else value}'::numeric",
    str: _quote,
    **dict.fromkeys((bytes, bytearray, memoryview), _bytes),
    date: lambda value: f"'{value.isoformat()}'::date",
    datetime: lambda value: f"'{value.isoformat()}'::{'timestamptz' if value.tzinfo else 'timestamp'}",
    time: lambda value: f"'{value.isoformat()}'::{'timetz' if value.tzinfo else 'time'}",
    timedelta: lambda value: f"'{value.days} days {value.seconds}.{value.microseconds:06} seconds'::interval",
    UUID: lambda value: f"'{value}'::uuid",
    list: _array,
    tuple: lambda value: f"({', '.join(map(literal, value))})",
    Range: _range,
    # psycopg2 refuses the remaining types.
    MultiRange: lambda value: _quote("{" + ",".join(map(_range_text, value)) + "}"),
    dict: lambda value: _quote(json.dumps(value)),
    **dict.fromkeys((IPv4Address, IPv6Address, IPv4Network, IPv6Network), _address),
}
