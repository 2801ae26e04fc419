"""Tells the user's code from that of libraries."""

from types import FrameType


def is_user_code(frame: FrameType | None) -> bool:
    while frame is not None:
        path = frame.f_code.co_filename
        if path.startswith(("/lib/", "<frozen ")):
            return False
        if not path.startswith("<") or frame.f_globals.get("__name__") == "__main__":
            return True
        # A string that is passed to `exec` belongs to the caller.
        frame = frame.f_back
    return False
