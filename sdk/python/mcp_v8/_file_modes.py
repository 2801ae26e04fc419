"""Frameworks expect file transfers to obey the permissions that commands see. The file routes do not check them."""

import shlex
from typing import Literal

DENIED_EXIT_CODE = 13


def permission_check(path: str, access: Literal["r", "w"]) -> str:
    """Returns a script that exits with DENIED_EXIT_CODE if the file exists and its mode forbids the access."""
    quoted = shlex.quote(path)
    return f"[[ ! -e {quoted} || -{access} {quoted} ]] || exit {DENIED_EXIT_CODE}"
