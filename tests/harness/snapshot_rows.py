"""Reads and writes the rows of a stopped node's snapshot. A node without a state rebuilds it from that file.

The format is that of cluster/src/state/snapshot.rs, and the field numbers are those of proto/mcp_v8/v1/record.proto.
"""

import hashlib
import shutil
import struct
from collections.abc import Mapping
from pathlib import Path

Rows = dict[bytes, bytes]
Value = int | bytes
Fields = list[tuple[int, Value]]

LANES = struct.Struct("<4Q")
LENGTHS = struct.Struct("<II")
HEADER_START = 16
HEADER_ROWS_FIELD = 3


def varint(number: int) -> bytes:
    encoded = bytearray()
    while number > 0x7F:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def encode(fields: Fields) -> bytes:
    return b"".join(
        varint(number << 3) + varint(value) if isinstance(value, int) else varint(number << 3 | 2) + varint(len(value)) + value
        for number, value in fields
    )


def decode(message: bytes) -> Fields:
    """Supports the varint and length-delimited fields only."""
    position = 0

    def take_varint() -> int:
        nonlocal position
        number = shift = 0
        while True:
            byte = message[position]
            position += 1
            number |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return number

    fields: Fields = []
    while position < len(message):
        tag = take_varint()
        assert tag & 7 in (0, 2), tag
        number = take_varint()
        if tag & 7 == 0:
            fields.append((tag >> 3, number))
        else:
            fields.append((tag >> 3, message[position : position + number]))
            position += number
    return fields


def without(message: bytes, *numbers: int) -> bytes:
    return encode([(number, value) for number, value in decode(message) if number not in numbers])


def replaced(message: bytes, values: Mapping[int, Value]) -> bytes:
    return without(message, *values) + encode(list(values.items()))


def number_of(message: bytes, field: int) -> int:
    return next((value for number, value in decode(message) if number == field and isinstance(value, int)), 0)


def bytes_of(message: bytes, field: int) -> bytes:
    return next((value for number, value in decode(message) if number == field and isinstance(value, bytes)), b"")


def read(data: Path) -> tuple[bytes, Rows]:
    """Returns the start of the snapshot up to its first row, and the rows."""
    [path] = (data / "snapshots").glob("*.snapshot")
    contents = path.read_bytes()
    position = HEADER_START + int.from_bytes(contents[HEADER_START - 4 : HEADER_START], "little")
    start = contents[:position]
    rows = {}
    while contents[position : position + 4] != bytes(4):
        key_bytes, value_bytes = LENGTHS.unpack_from(contents, position)
        key_end = position + LENGTHS.size + key_bytes
        rows[contents[key_end - key_bytes : key_end]] = contents[key_end : key_end + value_bytes]
        position = key_end + value_bytes
    return start, rows


def replace_state(data: Path, start: bytes, rows: Rows) -> None:
    """Replaces the snapshot, and deletes the state. The log must have been purged up to the snapshot."""
    [old] = (data / "snapshots").glob("*.snapshot")
    header = replaced(start[HEADER_START:], {HEADER_ROWS_FIELD: len(rows)})
    digest = hashlib.sha256()
    sums = [0, 0, 0, 0]
    with old.open("wb") as file:

        def write(part: bytes) -> None:
            digest.update(part)
            file.write(part)

        write(start[: HEADER_START - 4] + len(header).to_bytes(4, "little") + header)
        for key in sorted(rows):
            row = key + rows[key]
            write(LENGTHS.pack(len(key), len(row) - len(key)) + row)
            lanes = LANES.unpack(hashlib.sha256(len(key).to_bytes(8, "little") + row).digest())
            sums = [total + lane for total, lane in zip(sums, lanes, strict=True)]
        write(bytes(4) + LANES.pack(*(total % 2**64 for total in sums)))
    old.rename(old.with_name(f"{old.name.partition('.')[0]}.{digest.hexdigest()}.snapshot"))
    shutil.rmtree(data / "state")
