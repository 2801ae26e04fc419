"""Gives each mapped file its own descriptor.

Emscripten copies the file into memory, and writes it back through the descriptor's number. Callers such as
`numpy.memmap` close that descriptor at once, so the data would go to whichever file is opened next.
"""

import errno
import mmap
import os
from contextlib import suppress
from typing import Any, Self


class MappedFile(mmap.mmap):
    _descriptor: int

    def __new__(cls, fileno: int, *args: Any, **options: Any) -> Self:
        descriptor = -1 if fileno == -1 else os.dup(fileno)
        try:
            mapped = super().__new__(cls, descriptor, *args, **options)
        except BaseException as error:
            _close(descriptor)
            if isinstance(error, OSError) and error.errno == errno.ENOMEM:
                raise MemoryError("a mapped file is copied into memory here, and a writable one must fit in `array_buffer_mb`") from None
            raise
        mapped._descriptor = descriptor
        return mapped

    def flush(self, _offset: int = 0, _size: int | None = None, /) -> None:
        """Writes all changes, because Emscripten rejects a range that starts inside a mapping."""
        super().flush()

    def resize(self, size: int, /) -> None:
        try:
            super().resize(size)
        except OSError as error:
            if error.errno != errno.ENOMEM:
                raise
            raise OSError(errno.ENOTSUP, "a mapping cannot be resized in this sandbox; close it, and map the file again") from None

    def close(self) -> None:
        super().close()
        _close(vars(self).pop("_descriptor", -1))

    def __repr__(self) -> str:
        return super().__repr__().replace(MappedFile.__name__, "mmap.mmap", 1)

    def __exit__(self, *_details: object) -> None:
        self.close()

    def __del__(self) -> None:
        # A view in the same reference cycle prevents closing. The descriptor then stays open for the final write.
        with suppress(BufferError):
            self.close()


def _close(descriptor: int) -> None:
    if descriptor != -1:
        os.close(descriptor)


def patch_mmap(module: Any) -> None:
    module.mmap = MappedFile
