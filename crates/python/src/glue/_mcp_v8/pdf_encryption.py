"""Gives pypdf AES if it finds no package for that. Many published PDFs are encrypted with an empty password."""

import os
from functools import partial
from typing import Any

from _mcp_v8_bridge import apply_aes
from pyodide.ffi import JsException, to_js

BLOCK_BYTES = 16


def _transform(mode: str, is_encrypting: bool, key: bytes, vector: bytes, data: bytes) -> bytes:
    try:
        return apply_aes(mode, is_encrypting, to_js(key), to_js(vector), to_js(data)).to_bytes()
    except JsException as error:
        raise ValueError(f"invalid AES key or data: {error}") from None


class _AesStreams:
    """The format of a PDF's strings and streams: a random vector, and then the data in CBC mode with PKCS #7 padding."""

    def __init__(self, key: bytes) -> None:
        self._key = key

    def encrypt(self, data: bytes) -> bytes:
        vector = os.urandom(BLOCK_BYTES)
        padding = BLOCK_BYTES - len(data) % BLOCK_BYTES
        return vector + _transform("cbc", True, self._key, vector, data + bytes([padding]) * padding)

    def decrypt(self, data: bytes, *, strict: bool = True) -> bytes:
        if len(data) <= BLOCK_BYTES:
            return b""
        plain = _transform("cbc", False, self._key, data[:BLOCK_BYTES], data[BLOCK_BYTES:])
        padding = plain[-1]
        if strict and not (1 <= padding <= BLOCK_BYTES and plain.endswith(plain[-1:] * padding)):
            raise ValueError("the decrypted data has invalid padding")
        return plain[: -padding or None]


def patch_pypdf(module: Any) -> None:
    module.CryptAES = type("CryptAES", (_AesStreams, module.CryptBase), {})
    module.aes_cbc_encrypt = partial(_transform, "cbc", True)
    module.aes_cbc_decrypt = partial(_transform, "cbc", False)
    module.aes_ecb_encrypt = lambda key, data: _transform("ecb", True, key, b"", data)
    module.aes_ecb_decrypt = lambda key, data: _transform("ecb", False, key, b"", data)
