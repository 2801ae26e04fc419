"""Replaces methods of types that are defined in C."""

import ctypes

# The offset of `tp_flags` in a 32-bit type object.
FLAGS_OFFSET = 84
IMMUTABLE_FLAG = 1 << 8


def set_method(owner: type, name: str, method: object) -> None:
    """Unlike a write to the type's dictionary, this also updates the slots behind operators."""
    flags = ctypes.c_uint32.from_address(id(owner) + FLAGS_OFFSET)
    assert flags.value == owner.__flags__
    immutable = flags.value & IMMUTABLE_FLAG
    flags.value &= ~IMMUTABLE_FLAG
    try:
        setattr(owner, name, method)
    finally:
        flags.value |= immutable
    # `pickle` finds a function by these names.
    method.__module__ = owner.__module__
