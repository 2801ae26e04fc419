"""A PNG image for code and servers to return."""

import base64
import struct
import zlib

# How every PNG file begins in base64.
PNG_PREFIX = "iVBORw0KGgo"


def black_png(side):
    """A square image in base64."""
    header = struct.pack(">IIBBBBB", side, side, 8, 0, 0, 0, 0)
    chunks = b"IHDR" + header, b"IDAT" + zlib.compress(bytes(side * (side + 1))), b"IEND"
    framed = (struct.pack(">I", len(chunk) - 4) + chunk + struct.pack(">I", zlib.crc32(chunk)) for chunk in chunks)
    return base64.b64encode(b"\x89PNG\r\n\x1a\n" + b"".join(framed)).decode()


def png_size(encoded):
    assert encoded.startswith(PNG_PREFIX), f"not a PNG image: {encoded[:40]}"
    return struct.unpack(">II", base64.b64decode(encoded)[16:24])
