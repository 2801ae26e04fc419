"""Writes out the buffers of the files that code has left open, so that other readers find their whole contents."""

import gc
import io
import json
import sys
from collections.abc import Collection
from contextlib import suppress
from itertools import compress
from operator import attrgetter
from typing import Any
from weakref import WeakSet

from _mcp_v8_core import list_writable_files

from . import runs

BUFFERED_TYPES = (io.BufferedWriter, io.BufferedRandom)
# These are complete only when they are closed. For each module and class, the attribute that holds its file until then.
CONTAINERS = {
    ("zipfile", "ZipFile"): "fp",
    ("tarfile", "TarFile"): "fileobj",
    ("gzip", "GzipFile"): "fileobj",
    ("bz2", "BZ2File"): "_fp",
    ("lzma", "LZMAFile"): "_fp",
    ("compression.zstd", "ZstdFile"): "_fp",
    ("pandas", "ExcelWriter"): "_handles.handle",
    ("matplotlib.backends.backend_pdf", "PdfPages"): "_file.fh",
}

_buffered: WeakSet[Any] = WeakSet()
_reported: WeakSet[Any] = WeakSet()


def writable_paths() -> dict[int, str]:
    """The session's files that are open for writing, by descriptor."""
    return dict(json.loads(list_writable_files()))


def find_buffered(paths: dict[int, str]) -> list[Any]:
    """Returns the file objects of these descriptors."""
    found = []
    mapped_types = (module.MappedFile,) if (module := sys.modules.get("_mcp_v8.mapped_files")) else ()
    for file in _instances_of((io.TextIOWrapper, *BUFFERED_TYPES, *mapped_types)):
        # A closed, detached or in-memory file has no descriptor.
        with suppress(AttributeError, OSError, ValueError):
            # Flushing the text of a compressed file would change its bytes.
            is_plain = isinstance(getattr(file, "buffer", file), BUFFERED_TYPES)
            if (file.fileno() if is_plain else getattr(file, "_descriptor", None)) in paths:
                found.append(file)
    return found


def _warn_of_containers(paths: dict[int, str]) -> None:
    attributes = {
        container: attribute
        for (module, name), attribute in CONTAINERS.items()
        if isinstance(container := getattr(sys.modules.get(module), name, None), type)
    }
    for file in _instances_of(tuple(attributes)):
        attribute = next(attribute for container, attribute in attributes.items() if isinstance(file, container))
        with suppress(AttributeError, OSError, ValueError):
            if not getattr(file, "closed", False) and file not in _reported and (path := paths.get(attrgetter(attribute)(file).fileno())):
                _reported.add(file)
                runs.current.warn_once(f"{path} is incomplete until the code closes it. Call `close()`, or use a `with` statement.")


def flush(files: Collection[Any]) -> None:
    for file in files:
        try:
            file.flush()
        except OSError as error:
            runs.current.warn_once(f"{getattr(file, 'name', 'A file')} was left open, and its last part could not be written: {error}")
        except ValueError:
            _buffered.discard(file)


def flush_all(*, has_new_files: bool) -> bool:
    """Returns whether any file remains open. The search visits the whole heap, so its result is kept."""
    if has_new_files and (paths := writable_paths()):
        _buffered.update(find_buffered(paths))
        _warn_of_containers(paths)
    flush(list(_buffered))
    return bool(_buffered)


class OpenFiles:
    """What is open before a script or a test runner starts."""

    def __init__(self) -> None:
        self._paths = writable_paths()
        self._connections = _connections() if self._paths else []

    def added_paths(self) -> dict[int, str]:
        return dict(writable_paths().items() - self._paths.items())

    def release_added(self) -> None:
        """Does what the end of a process would do to the files that were opened since, and that something still refers to."""
        if not (paths := self.added_paths()):
            return
        flush(find_buffered(paths))
        _warn_of_containers(paths)
        for connection in _connections():
            # The connection may be closed.
            with suppress(sys.modules["_sqlite3"].Error):
                if connection not in self._connections and connection.in_transaction and _has_file(connection):
                    connection.rollback()


def _has_file(connection: Any) -> bool:
    cursor = connection.cursor()
    cursor.row_factory = None
    return any(path for _, _, path in cursor.execute("PRAGMA database_list").fetchall())


def _connections() -> list[Any]:
    return _instances_of((sqlite3.Connection,)) if (sqlite3 := sys.modules.get("_sqlite3")) else []


def _instances_of(classes: tuple[type, ...]) -> list[Any]:
    """Omits the objects of the Python template, which are frozen."""
    objects = gc.get_objects()
    wanted = {kind for kind in set(map(type, objects)) if issubclass(kind, classes)}
    return list(compress(objects, map(wanted.__contains__, map(type, objects))))
