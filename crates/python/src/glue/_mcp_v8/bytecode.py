"""Imports the modules of wheels and of the standard library from the bytecode that the node has compiled.

A *bundle* holds the bytecode of one archive: a `HEADER` with the size of the index, an `ENTRY` for each module, and the
modules' marshalled code, each compressed with zlib. Heaps of older releases read the bundles of newer nodes, so this
format must not change.
"""

import _imp
import marshal
import os
import struct
import zipimport
import zlib
from array import array
from importlib.machinery import SourceFileLoader
from types import CodeType
from typing import Any

from _mcp_v8_core import describe_installed_file, read_bytecode, standard_library_archive

from . import packages

HEADER = struct.Struct("<I")
# The CRC and the size of a source. Its archive's directory has both, so an import need not read the source.
KEY = struct.Struct("<II")
# A key, and the offset and length of its code after the index.
ENTRY = struct.Struct("<8sII")
STANDARD_LIBRARY = os.path.dirname(struct.__file__)

_indexes: dict[str, bytes] = {}
_original_get_module_code = vars(zipimport)["_get_module_code"]
_original_get_filename = zipimport.zipimporter.get_filename


def install() -> None:
    original = SourceFileLoader.get_code

    def get_code(loader: SourceFileLoader, fullname: str) -> CodeType | None:
        # A subclass may transform the source.
        code = _load_installed(loader.get_filename(fullname)) if type(loader) is SourceFileLoader else None
        return code or original(loader, fullname)

    SourceFileLoader.get_code = get_code  # type: ignore[method-assign, assignment]
    vars(zipimport)["_get_module_code"] = _get_module_code
    zipimport.zipimporter.get_filename = _get_filename  # type: ignore[method-assign, assignment]


def _load_installed(path: object) -> CodeType | None:
    if type(path) is not str or not path.startswith("/lib/") or (description := describe_installed_file(path)) is None:
        return None
    crc, size, wheel = description.split(" ", 2)
    return _load(wheel, KEY.pack(int(crc), int(size)), path)


def _find_standard_module(importer: Any, fullname: str) -> Any:
    """Returns zipimport's entry of a source file, or None."""
    if importer.archive != STANDARD_LIBRARY:
        return None
    stem = importer.prefix + fullname.rpartition(".")[2]
    entries = importer._get_files()
    return entries.get(f"{stem}/__init__.py") or entries.get(f"{stem}.py")


def _get_filename(importer: Any, fullname: str) -> str:
    """The original compiles the module to find its file, so each import would compile twice."""
    entry = _find_standard_module(importer, fullname)
    return entry[0] if entry else _original_get_filename(importer, fullname)


def _get_module_code(importer: Any, fullname: str) -> object:
    if entry := _find_standard_module(importer, fullname):
        path, _, _, size, *_, crc = entry
        if code := _load(standard_library_archive, KEY.pack(crc, size), path):
            return code, path.endswith("/__init__.py"), path
    return _original_get_module_code(importer, fullname)


def _load(archive: str, key: bytes, path: str) -> CodeType | None:
    # A template must not depend on what its node has compiled.
    if not packages.may_download or (index := _index_of(archive)) is None:
        return None
    position = index.find(key)
    while position > 0 and position % ENTRY.size:
        position = index.find(key, position + 1)
    if position < 0:
        return None
    _, offset, length = ENTRY.unpack_from(index, position)
    if (compressed := _read(archive, HEADER.size + len(index) + offset, length)) is None:
        return None
    code: CodeType = marshal.loads(zlib.decompress(compressed))
    vars(_imp)["_fix_co_filename"](code, path)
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
