"""Compiles one archive into the bundle that `bytecode` reads. Only the node's own runs call this, and no module is executed."""

import marshal
import warnings
import zlib
from array import array
from importlib.util import source_hash
from io import BytesIO
from zipfile import ZipFile, ZipInfo

from _mcp_v8_core import receive_archive, submit_bytecode

from .bytecode import ENTRY, HEADER

SOURCE_BYTES_MAX = 4 << 20


def compile_archive(bundle_bytes_max: int) -> None:
    """A module that is left out is compiled by each import, which then also reports its errors and warnings."""
    entries: dict[bytes, bytes] = {}
    modules = bytearray()
    with ZipFile(BytesIO(receive_archive().to_bytes())) as archive, warnings.catch_warnings(action="error"):
        for member in filter(_is_module, archive.infolist()):
            try:
                source = archive.read(member)
                if (key := source_hash(source)) in entries:
                    continue
                code = zlib.compress(marshal.dumps(compile(source, member.filename, "exec", dont_inherit=True)), level=3)
            except Exception:
                continue
            if HEADER.size + (len(entries) + 1) * ENTRY.size + len(modules) + len(code) > bundle_bytes_max:
                break
            entries[key] = ENTRY.pack(key, len(modules), len(code))
            modules += code
    index = b"".join(entries.values())
    bundle = array("B", HEADER.pack(len(index)) + index + modules)
    submit_bytecode(*bundle.buffer_info())


def _is_module(member: ZipInfo) -> bool:
    return member.filename.endswith(".py") and "/tests/" not in member.filename and member.file_size <= SOURCE_BYTES_MAX
