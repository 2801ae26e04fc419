"""Makes `select` and `selectors` see the node's connections, of which Emscripten's descriptors know nothing."""

import asyncio
import select
import selectors
import time
from collections.abc import Iterable
from typing import Any

from .operations import Operation, block
from .sockets import Stream, streams

_native_select = select.select
_native_poll = select.poll


def _stream_of(file: Any) -> Stream | None:
    descriptor = file if isinstance(file, int) else file.fileno()
    return next((stream for sock, stream in streams.items() if sock.fileno() == descriptor), None)


def _wait_for_input(waiting: list[Stream], timeout: float | None) -> None:
    deadline = None if timeout is None else time.monotonic() + timeout
    while not any(stream.poll() if timeout == 0 else stream.is_readable() for stream in waiting):
        left = None if deadline is None else deadline - time.monotonic()
        if left is not None and left <= 0:
            return
        operations = [Operation("socketWait", "readable", stream.handle) for stream in waiting]
        if left is not None:
            operations.append(Operation("timer", left * 1000))
        try:
            block(asyncio.ensure_future(asyncio.wait(operations, return_when=asyncio.FIRST_COMPLETED)))
        finally:
            for operation in operations:
                operation.cancel()


def select_files(readers: Iterable[Any], writers: Iterable[Any], others: Iterable[Any], timeout: float | None = None, /) -> Any:
    groups = [[(file, _stream_of(file) if streams else None) for file in files] for files in (readers, writers, others)]
    native = [[file for file, stream in group if stream is None] for group in groups]
    if all(stream is None for group in groups for _, stream in group):
        ready = _native_select(native[0], native[1], native[2], timeout)
        if any(ready) or not timeout:
            return ready
        # Emscripten returns at once.
        time.sleep(timeout)
        return _native_select(native[0], native[1], native[2], 0)
    readable, writable, exceptional = _native_select(native[0], native[1], native[2], 0) if any(native) else ([], [], [])
    # The node buffers output, so a connection always accepts some.
    writable += [file for file, stream in groups[1] if stream is not None]
    waiting = [stream for _, stream in groups[0] if stream is not None]
    if waiting:
        _wait_for_input(waiting, 0 if readable or writable or exceptional else timeout)
    readable += [file for file, stream in groups[0] if stream is not None and stream.is_readable()]
    return readable, writable, exceptional


class Poll:
    """The object that `select.poll` returns."""

    def __init__(self) -> None:
        self._native = _native_poll()
        self._masks: dict[int, int] = {}

    def register(self, file: Any, mask: int = select.POLLIN | select.POLLPRI | select.POLLOUT, /) -> None:
        self._native.register(file, mask)
        self._masks[file if isinstance(file, int) else file.fileno()] = mask

    def modify(self, file: Any, mask: int, /) -> None:
        self._native.modify(file, mask)
        self.register(file, mask)

    def unregister(self, file: Any, /) -> None:
        self._native.unregister(file)
        del self._masks[file if isinstance(file, int) else file.fileno()]

    def poll(self, timeout: float | None = None, /) -> list[tuple[int, int]]:
        if all(_stream_of(descriptor) is None for descriptor in self._masks):
            if (ready := self._native.poll(timeout)) or timeout is None or timeout <= 0:
                return ready
            time.sleep(timeout / 1000)
            return self._native.poll(0)
        wanted = [[descriptor for descriptor, mask in self._masks.items() if mask & flag] for flag in (select.POLLIN, select.POLLOUT)]
        readable, writable, _ = select_files(wanted[0], wanted[1], [], None if timeout is None or timeout < 0 else timeout / 1000)
        events = [(file, (file in readable) * select.POLLIN | (file in writable) * select.POLLOUT) for file in self._masks]
        return [(file, event) for file, event in events if event]


def install() -> None:
    vars(select).update(select=select_files, poll=Poll)
    selector_types: Any = selectors
    selector_types.PollSelector._selector_cls = Poll
    selector_types.SelectSelector._select = staticmethod(select_files)
