"""Imports the modules of wheels and of the standard library from the bytecode that the node has compiled.

A *bundle* holds the bytecode of one archive: a `HEADER` with the size of the index, an `ENTRY` for each module, and the
modules' marshalled code, each compressed with zlib. A module is found by the hash of its source, so an edited file never
gets outdated code. Heaps of older releases read the bundles of newer nodes, so this format must not change.
"""

import _imp
import marshal
import os
import struct
import zipimport
import zlib
from array import array
from importlib.machinery import SourceFileLoader
from importlib.util import source_hash
from types import CodeType
from typing import Any

from _mcp_v8_core import archive_of, read_bytecode

from . import packages

HEADER = struct.Struct("<I")
# The source's hash, and the offset and length of its code after the index.
ENTRY = struct.Struct("<8sII")
STANDARD_LIBRARY = os.path.dirname(struct.__file__)

_indexes: dict[str, bytes] = {}
_original_source_to_code = SourceFileLoader.source_to_code
_original_compile_source = vars(zipimport)["_compile_source"]
_original_get_filename = zipimport.zipimporter.get_filename


def install() -> None:
    SourceFileLoader.source_to_code = _source_to_code  # type: ignore[method-assign, assignment]
    vars(zipimport)["_compile_source"] = _compile_source
    zipimport.zipimporter.get_filename = _get_filename  # type: ignore[method-assign, assignment]


def _source_to_code(loader: Any, data: Any, path: Any, *args: Any, **options: Any) -> CodeType:
    code = None if args or options else _load(data, path)
    return code or _original_source_to_code(loader, data, path, *args, **options)


def _compile_source(path: str, source: bytes) -> object:
    return _load(source, path) or _original_compile_source(path, source)


def _get_filename(importer: Any, fullname: str) -> str:
    """The original compiles the module to find its file, so each import would compile twice."""
    if importer.archive == STANDARD_LIBRARY:
        stem = importer.prefix + fullname.rpartition(".")[2]
        for name in f"{stem}/__init__.py", f"{stem}.py":
            if name in importer._get_files():
                return f"{STANDARD_LIBRARY}/{name}"
    return _original_get_filename(importer, fullname)


def _load(source: object, path: object) -> CodeType | None:
    # A template must not depend on what its node has compiled.
    if not packages.may_download or type(source) is not bytes or type(path) is not str or not path.startswith("/lib/"):
        return None
    archive = archive_of(path)
    if archive is None or (index := _index_of(archive)) is None:
        return None
    position = index.find(source_hash(source))
    if position < 0 or position % ENTRY.size:
        return None
    _, offset, length = ENTRY.unpack_from(index, position)
    if (compressed := _read(archive, HEADER.size + len(index) + offset, length)) is None:
        return None
    code: CodeType = marshal.loads(zlib.decompress(compressed))
    _imp._fix_co_filename(code, path)
    return code


def _index_of(archive: str) -> bytes | None:
    if archive not in _indexes:
        header = _read(archive, 0, HEADER.size)
        if header is None or (index := _read(archive, HEADER.size, *HEADER.unpack(header))) is None:
            return None
        _indexes[archive] = index.tobytes()
    return _indexes[archive]


def _read(archive: str, offset: int, length: int) -> array[int] | None:
    buffer = array("B", bytes(length))
    return buffer if read_bytecode(archive, offset, *buffer.buffer_info()) else None
