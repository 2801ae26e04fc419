"""Defers Ctrl-C in blocking code."""

import contextlib
import signal
import threading
from collections.abc import Iterator


@contextlib.contextmanager
def defer_interrupt(secs_max: float) -> Iterator[None]:
    """Raises a `KeyboardInterrupt` at the end of the block, after `secs_max`, or at the second Ctrl-C.

    Like `asyncio.run`, this leaves an application's own signal handler in place.
    """
    is_main_thread = threading.current_thread() is threading.main_thread()
    if not (is_main_thread and hasattr(signal, "pthread_kill") and signal.getsignal(signal.SIGINT) is signal.default_int_handler):
        yield
        return
    timer: threading.Timer | None = None

    def on_interrupt(*_: object) -> None:
        nonlocal timer
        if timer:
            raise KeyboardInterrupt
        timer = threading.Timer(secs_max, signal.pthread_kill, (threading.get_ident(), signal.SIGINT))
        timer.start()

    try:
        signal.signal(signal.SIGINT, on_interrupt)
        yield
    finally:
        signal.signal(signal.SIGINT, signal.default_int_handler)
        if timer:
            timer.cancel()
            raise KeyboardInterrupt from None
