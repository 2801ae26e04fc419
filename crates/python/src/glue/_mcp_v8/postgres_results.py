"""Converts the text of PostgreSQL's values to the types that psycopg2 returns."""

import re
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

from pg8000.converters import string_array_in
from sqlalchemy.dialects.postgresql import MultiRange, Range

INTERVAL = re.compile(r"(?:([-+]?\d+) years? ?)?(?:([-+]?\d+) mons? ?)?(?:([-+]?\d+) days? ?)?(?:([-+]?)(\d+):(\d+):(\d+)(?:\.(\d+))?)?")
RANGE = re.compile(r"[\[(][^\])]*[\])]")

type Reader = Callable[[str], Any]


def readers(read_json: Reader) -> dict[int, Reader]:
    """By the OID of a type. The values of other types stay strings."""
    read_date = _with_infinities(date.fromisoformat, date.min, date.max)
    read_timestamp = _with_infinities(datetime.fromisoformat, datetime.min, datetime.max)
    read_instant = _with_infinities(datetime.fromisoformat, datetime.min.replace(tzinfo=UTC), datetime.max.replace(tzinfo=UTC))
    # The OID of each type, that of its arrays, and its reader.
    types: list[tuple[int, int, Reader]] = [
        (16, 1000, lambda text: text == "t"),  # bool
        (17, 1001, _read_bytes),  # bytea
        (18, 1002, str),  # "char"
        (19, 1003, str),  # name
        (20, 1016, int),  # int8
        (21, 1005, int),  # int2
        (23, 1007, int),  # int4
        (25, 1009, str),  # text
        (26, 1028, int),  # oid
        (114, 199, read_json),  # json
        (650, 651, str),  # cidr
        (700, 1021, float),  # float4
        (701, 1022, float),  # float8
        (829, 1040, str),  # macaddr
        (869, 1041, str),  # inet
        (1042, 1014, str),  # char
        (1043, 1015, str),  # varchar
        (1082, 1182, read_date),  # date
        (1083, 1183, time.fromisoformat),  # time
        (1114, 1115, read_timestamp),  # timestamp
        (1184, 1185, read_instant),  # timestamptz
        (1186, 1187, _read_interval),  # interval
        (1266, 1270, time.fromisoformat),  # timetz
        (1700, 1231, Decimal),  # numeric
        (2950, 2951, UUID),  # uuid
        (3802, 3807, read_json),  # jsonb
    ]
    # The OIDs of each range type and its arrays, those of its multirange, and the reader of a bound.
    ranges: list[tuple[int, int, int, int, Reader]] = [
        (3904, 3905, 4451, 6150, int),  # int4range
        (3906, 3907, 4532, 6151, Decimal),  # numrange
        (3908, 3909, 4533, 6152, read_timestamp),  # tsrange
        (3910, 3911, 4534, 6153, read_instant),  # tstzrange
        (3912, 3913, 4535, 6155, read_date),  # daterange
        (3926, 3927, 4536, 6157, int),  # int8range
    ]
    for oid, array_oid, multirange_oid, multirange_array_oid, read in ranges:
        types += [(oid, array_oid, _range_of(read)), (multirange_oid, multirange_array_oid, _multirange_of(read))]
    return {oid: read for oid, _, read in types} | {array_oid: array_of(read) for _, array_oid, read in types}


def array_of(read: Reader) -> Reader:
    def convert(item: Any) -> object:
        if isinstance(item, list):
            return list(map(convert, item))
        return None if item is None else read(item)

    # The text starts with its bounds if one of them is not 1.
    return lambda text: convert(string_array_in(text[text.index("{") :]))


def _range_of(read: Reader) -> Reader:
    def read_range(text: str) -> object:
        if text == "empty":
            return Range(empty=True)
        lower, upper = (read(bound.strip('"')) if bound else None for bound in text[1:-1].split(","))
        return Range(lower, upper, bounds=text[0] + text[-1])

    return read_range


def _multirange_of(read: Reader) -> Reader:
    read_range = _range_of(read)
    return lambda text: MultiRange(map(read_range, RANGE.findall(text)))


def _with_infinities(read: Reader, least: date, greatest: date) -> Reader:
    infinities = {"-infinity": least, "infinity": greatest}
    return lambda text: infinities.get(text) or read(text)


def _read_bytes(text: str) -> bytes:
    """The second form is that of `bytea_output = escape`."""
    return bytes.fromhex(text[2:]) if text.startswith("\\x") else text.encode().decode("unicode_escape").encode("latin-1")


def _read_interval(text: str) -> timedelta:
    """As in both versions of psycopg, a month has 30 days and a year 365."""
    if not (match := INTERVAL.fullmatch(text)):
        raise ValueError(f"the interval {text!r} is infinite, or IntervalStyle is not postgres")
    years, months, days, sign, hours, minutes, seconds, fraction = match.groups("0")
    clock = timedelta(hours=int(hours), minutes=int(minutes), seconds=int(seconds), microseconds=int(fraction.ljust(6, "0")))
    return timedelta(days=int(years) * 365 + int(months) * 30 + int(days)) + (-clock if sign == "-" else clock)
