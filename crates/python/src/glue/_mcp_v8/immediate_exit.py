"""`os._exit` in a script, which must not end the interpreter that the script shares with its caller."""

import sys
from opcode import opmap
from types import CodeType, FrameType

from .callers import is_user_code

# The ids below are those of debuggers, coverage tools and profilers.
_TOOL_ID = 4

# The code that raises at each new line.
_stopped: list[CodeType] = []


class ImmediateExit(SystemExit):
    """Unwinds the script."""


def exit_script(status: int) -> None:
    """Raises past the script's `except` and `finally` blocks. Those of libraries run, because their locks outlive the script."""

    def raise_exit(code: CodeType, _line: int) -> None:
        # The exit of a `with` starts its line with this instruction, which must not fail.
        if code.co_code[sys._getframe(1).f_lasti] != opmap["PUSH_EXC_INFO"]:
            raise ImmediateExit(status)

    sys.monitoring.free_tool_id(_TOOL_ID)
    sys.monitoring.use_tool_id(_TOOL_ID, "os._exit")
    sys.monitoring.register_callback(_TOOL_ID, sys.monitoring.events.LINE, raise_exit)
    frame: FrameType | None = sys._getframe().f_back
    while frame is not None and frame.f_globals.get("__name__") != f"{__package__}.scripts":
        if is_user_code(frame):
            _stopped.append(frame.f_code)
            sys.monitoring.set_local_events(_TOOL_ID, frame.f_code, sys.monitoring.events.LINE)
        frame = frame.f_back
    raise ImmediateExit(status)


def end_script() -> None:
    if _stopped:
        while _stopped:
            sys.monitoring.set_local_events(_TOOL_ID, _stopped.pop(), 0)
        sys.monitoring.free_tool_id(_TOOL_ID)
