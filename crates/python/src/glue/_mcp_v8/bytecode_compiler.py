"""Compiles one archive into the bundle that `bytecode` reads. Only the node's own runs call this, and no module is executed."""

import marshal
import warnings
import zlib
from array import array
from collections import defaultdict
from io import BytesIO
from zipfile import ZipFile, ZipInfo

from _mcp_v8_core import receive_archive, submit_bytecode

from .bytecode import ENTRY, HEADER, KEY, STANDARD_LIBRARY

SOURCE_BYTES_MAX = 4 << 20


def compile_archive(bundle_bytes_max: int) -> None:
    """A module that is left out is compiled by each import, which then also reports its errors and warnings."""
    index = bytearray()
    modules = bytearray()
    wheel = receive_archive().to_bytes()
    with ZipFile(BytesIO(wheel) if wheel else STANDARD_LIBRARY) as archive, warnings.catch_warnings(action="error"):
        members_by_key = defaultdict(list)
        for member in archive.infolist():
            members_by_key[KEY.pack(member.CRC, min(member.file_size, SOURCE_BYTES_MAX))].append(member)
        for key, members in members_by_key.items():
            if (code := _compile(archive, members)) is None:
                continue
            if HEADER.size + len(index) + ENTRY.size + len(modules) + len(code) > bundle_bytes_max:
                break
            index += ENTRY.pack(key, len(modules), len(code))
            modules += code
    bundle = array("B", HEADER.pack(len(index)) + index + modules)
    submit_bytecode(*bundle.buffer_info())


def _compile(archive: ZipFile, members: list[ZipInfo]) -> bytes | None:
    """The members have the same key. That identifies their code only if their contents are equal too."""
    if not any(map(_is_module, members)):
        return None
    try:
        (source,) = set(map(archive.read, members))
        return zlib.compress(marshal.dumps(compile(source, members[0].filename, "exec", dont_inherit=True)), level=3)
    except Exception:
        return None


def _is_module(member: ZipInfo) -> bool:
    return member.filename.endswith(".py") and "/tests/" not in member.filename and member.file_size < SOURCE_BYTES_MAX
