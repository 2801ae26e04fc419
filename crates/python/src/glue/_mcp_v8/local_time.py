"""Gives `time` the `strftime` and `tzset` of Linux. `datetime`, `logging` and pandas build on them. local_time.js is the other side."""

import errno
import json
import os
import re
import struct
import time
from bisect import bisect_left
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from importlib import import_module
from io import BytesIO
from itertools import pairwise
from operator import index
from pathlib import Path
from typing import Any

from _mcp_v8_bridge import format_time, set_local_zone

from . import builtin_functions, runs
from .time_zones import DIRECTORY

# For years of four digits, Emscripten's faster function gives the same result for these.
_is_plain = lru_cache(64)(re.compile(r"(?:[^%]|%[aAbBcdDeFHIjmMnprRSTxXyY%])*+").fullmatch)
# As in CPython, a null or non-ASCII character ends a directive.
_ASCII_RUN = re.compile(r"%[\x01-\x7f]*")
_original_strftime = time.strftime
_original_mktime = time.mktime

PADDED_YEARS = {"%Y": "%4Y", "%G": "%4G", "%C": "%2C", "%F": "%4Y-%m-%d"}
# Later times, such as nanoseconds that are taken for seconds, have years of more than 32 bits.
UNIX_TIME_MAX = 67_767_976_233_532_799
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
CYCLE_YEARS = 400
YEAR_SECS = 31_556_952
# A name and an offset, such as "CET-1".
POSIX_TIME = r"(?:[A-Za-z]+|<[^>]*>)[-+:\d]+"
# POSIX leaves the dates of summer time open. glibc assumes the rules of the United States.
DEFAULT_RULES = ",M3.2.0,M11.1.0"

# The value of TZ that is in effect.
_setting = ""


def install() -> None:
    vars(time).update(tzset=tzset, tzname=("UTC", "UTC"))
    builtin_functions.replace(time, "strftime", strftime)
    builtin_functions.replace(time, "mktime", mktime)
    for name in "localtime", "gmtime", "ctime":
        builtin_functions.replace(time, name, _checking_range(vars(time)[name]))


def _checking_range(original: Callable[..., object]) -> Callable[..., object]:
    """The C library has no way to report that local_time.js cannot convert a time."""

    def convert(seconds: Any = None, /) -> object:
        result = original(seconds)
        if seconds is not None and abs(float(seconds)) > UNIX_TIME_MAX:
            raise OSError(errno.EOVERFLOW, "Value too large for defined data type")
        return result

    return convert


def strftime(format: str, moment: Any = ..., /) -> str:
    if moment is ...:
        moment = time.localtime()
    if not isinstance(format, str) or _is_plain(format):
        text = _original_strftime(format, moment)
        if 1000 <= moment[0] <= 9999:
            return text
    # This checks the fields.
    _original_strftime("", moment)
    year, month, day, hour, minute, second, weekday, year_day, summer_flag = map(index, moment)
    # On Linux, `datetime` pads these itself. Its tuples have no zone.
    if 0 <= year < 1000 and getattr(moment, "tm_zone", "") is None:
        format = re.sub("%.", lambda match: PADDED_YEARS.get(match[0], match[0]), format)
    abbreviation = getattr(moment, "tm_zone", None) or ("" if summer_flag < 0 else time.tzname[summer_flag > 0])
    offset_secs = getattr(moment, "tm_gmtoff", None) or 0
    fields = year, max(month - 1, 0), day or 1, hour, minute, second, (weekday + 1) % 7, max(year_day - 1, 0), summer_flag, offset_secs
    return _ASCII_RUN.sub(lambda match: format_time(match[0], abbreviation, *fields), format)


def mktime(moment: Any, /) -> float:
    # Unlike the other functions of glibc, this one notices a change of TZ by itself.
    tzset()
    return _original_mktime(moment)


def tzset() -> None:
    """Makes the environment variable TZ the local time zone."""
    exchange_zone(os.environ.get("TZ", ""))


def exchange_zone(setting: str) -> str:
    """Returns the previous value of TZ."""
    global _setting
    previous, _setting = _setting, setting
    if setting != previous:
        _select_zone(setting.removeprefix(":") or "UTC")
    return previous


def _select_zone(setting: str) -> None:
    try:
        zone = _describe(_read_zone(setting))
    except ValueError:
        runs.current.warn_once(f"TZ={setting} is neither a known time zone nor a POSIX rule, so the local time is UTC.")
        zone = _describe(_read_zone("UTC"))
    set_local_zone(json.dumps(zone))
    # CPython's method: the lower offset of January and July is the standard one.
    start_of_year = time.time() // YEAR_SECS * YEAR_SECS
    standard, summer = sorted((time.localtime(start_of_year + part * YEAR_SECS) for part in (0, 0.5)), key=lambda moment: moment.tm_gmtoff)
    vars(time).update(
        timezone=-standard.tm_gmtoff,
        altzone=-summer.tm_gmtoff,
        daylight=int(standard.tm_gmtoff != summer.tm_gmtoff),
        tzname=(standard.tm_zone, summer.tm_zone),
    )


def _read_zone(setting: str) -> bytes:
    """Returns a TZif file."""
    path = Path(DIRECTORY, setting)
    if path.is_file():
        return path.read_bytes()
    if re.fullmatch(f"{POSIX_TIME}+[A-Za-z<][^,]*", setting):
        setting += DEFAULT_RULES
    header = b"TZif3" + bytes(15) + struct.pack(">6l", 0, 0, 0, 0, 0, 0)
    return header * 2 + f"\n{setting}\n".encode()


def _describe(tzif: bytes) -> dict[str, object]:
    """Returns a `Zone` of local_time.js."""
    zone = import_module("zoneinfo").ZoneInfo.from_file(BytesIO(tzif))
    _, listed_times, *_, rule = import_module("zoneinfo._common").load_data(BytesIO(tzif))

    def type_at(unix_time: int) -> dict[str, object]:
        moment = (EPOCH + timedelta(seconds=unix_time)).astimezone(zone)
        return {"offsetSecs": zone.utcoffset(moment).total_seconds(), "isSummer": bool(moment.dst()), "abbreviation": moment.tzname()}

    times = list(listed_times)
    last_listed = max(times, default=0)
    # `ZoneInfo` does not show when its yearly rule applies, so this searches each month in which the type changes.
    months = range(last_listed, last_listed + (CYCLE_YEARS + 2) * YEAR_SECS, YEAR_SECS // 12) if b"," in (rule or b"") else ()
    for (start, before), (end, after) in pairwise((month, type_at(month)) for month in months):
        if before != after:
            times.append(start + bisect_left(range(end - start), True, key=lambda secs: type_at(start + secs) == after))
    types = [type_at(min(times, default=0) - 1), *map(type_at, times)]
    return {"times": times, "types": types, "repeatsFrom": last_listed + YEAR_SECS}
