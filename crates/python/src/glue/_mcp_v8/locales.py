"""Makes `setlocale` refuse the locales that do not exist here. The C library accepts every name, and then acts as for "C"."""

import _locale
import os
import re
from functools import update_wrapper
from typing import Any

AVAILABLE = re.compile(r"C|POSIX|C\.(?i:utf-?8)")
CATEGORIES = ("LC_CTYPE", "LC_NUMERIC", "LC_TIME", "LC_COLLATE", "LC_MONETARY", "LC_MESSAGES")
_original = _locale.setlocale


def patch_locale(module: Any) -> None:
    module._setlocale = vars(_locale)["setlocale"] = update_wrapper(_setlocale, _original)


def _setlocale(category: int, setting: str | None = None, /) -> str:
    for name in _requested_names(category, setting) if isinstance(setting, str) else ():
        if not AVAILABLE.fullmatch(name):
            raise vars(_locale)["Error"](
                f"unsupported locale setting: this sandbox has only the locales C and C.UTF-8, not {name}; "
                "spell out the format, as in f'{x:,.2f}' or read_csv(decimal=',', thousands='.')"
            )
    return _original(category, setting)


def _requested_names(category: int, setting: str) -> list[str]:
    if setting:
        # A query for LC_ALL returns one name for each category.
        return setting.split(";")
    variables = [name for name in CATEGORIES if category in (_locale.LC_ALL, getattr(_locale, name))]
    return [os.environ.get("LC_ALL") or os.environ.get(name) or os.environ.get("LANG") or "C" for name in variables]
