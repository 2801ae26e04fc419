"""Finds the file that a missing path was meant to name, if the two names look alike."""

import os
import unicodedata
from itertools import islice

ENTRIES_MAX = 10_000
# Editors and operating systems replace plain punctuation with these.
_PUNCTUATION = str.maketrans(
    dict.fromkeys("\u2018\u2019", "'") | dict.fromkeys("\u201c\u201d", '"') | dict.fromkeys("\u2010\u2013\u2014", "-")
)


def hint(path: str) -> str | None:
    found = "/" if path.startswith("/") else ""
    try:
        for name in filter(None, path.split("/")):
            if not os.path.lexists(os.path.join(found, name)):
                with os.scandir(found or ".") as entries:
                    name = next(entry.name for entry in islice(entries, ENTRIES_MAX) if _appearance(entry.name) == _appearance(name))
            found = os.path.join(found, name)
    except OSError, ValueError, StopIteration:
        return None
    if os.path.normpath(found) == os.path.normpath(path):
        return None
    return f"A file with a similar name exists: {found!a}. The names differ in case, spaces or the encoding of characters."


def _appearance(name: str) -> str:
    letters = unicodedata.normalize("NFKC", name).translate(_PUNCTUATION).casefold()
    return " ".join("".join(letter for letter in letters if unicodedata.category(letter) != "Cf").split())
