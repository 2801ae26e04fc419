"""Makes the template's objects immortal (PEP 683), so that a fork can use them without copying their pages.

An object stays mortal if code could observe its release or its reference count. See DESIGN.md.
"""

import ctypes
import gc
import opcode
import sys
from array import array
from collections.abc import Iterable
from itertools import compress
from types import CodeType, ModuleType
from typing import Any
from weakref import getweakrefcount

# `_Py_IMMORTAL_MINIMUM_REFCNT` and `_Py_IMMORTAL_INITIAL_REFCNT` of a 32-bit CPython.
IMMORTAL_COUNT_MIN = 1 << 30
IMMORTAL_COUNT = 5 << 28
CODE_UNIT_BYTES = 2
LOAD_CONST = opcode.opmap["LOAD_CONST"]
LOAD_CONST_MORTAL: int = vars(opcode)["_specialized_opmap"]["LOAD_CONST_MORTAL"]
LOAD_CONST_IMMORTAL: int = vars(opcode)["_specialized_opmap"]["LOAD_CONST_IMMORTAL"]

# By id, because a metaclass can make a type unhashable.
_is_mortal_type = {id(bytes): False}


def immortalize_heap() -> None:
    """The caller must have collected the garbage, which would otherwise stay forever."""
    tracked = gc.get_objects()
    mortal_ids = _find_mortals(tracked)
    for value in tracked:
        if id(value) not in mortal_ids:
            _set_immortal(value)
    for value in tracked:
        _immortalize_untracked(gc.get_referents(value))
        if type(value) is dict:
            # The collector skips the keys if all are strings.
            _immortalize_untracked(value)


def _must_stay_mortal(value: object) -> bool:
    """A finalizer must run, a view must unlock its buffer, and `ndarray.resize` checks the reference count."""
    kind = type(value)
    if id(kind) not in _is_mortal_type:
        _is_mortal_type[id(kind)] = any("__del__" in vars(base) or "__buffer__" in vars(base) for base in kind.__mro__)
    return _is_mortal_type[id(kind)] or getweakrefcount(value) > 0


def _find_mortals(tracked: list[Any]) -> set[int]:
    """Returns the ids of the objects that must stay mortal, and of their direct and indirect owners."""
    # Classes and modules are parts of cycles, so `gc.freeze` already keeps them forever.
    permanent_ids = {id(value) for value in tracked if issubclass(type(value), (type, ModuleType))}
    permanent_ids |= {id(vars(value)) for value in tracked if type(value) is ModuleType}
    found = set()
    # One entry for each reference. Arrays keep the peak low, because linear memory never shrinks.
    owner_ids, referent_ids = array("L"), array("L")
    for value in tracked:
        if id(value) in permanent_ids:
            continue
        if _must_stay_mortal(value):
            found.add(id(value))
        for referent in filter(gc.is_tracked, gc.get_referents(value)):
            if id(referent) not in permanent_ids:
                owner_ids.append(id(value))
                referent_ids.append(id(referent))
    mortal_ids: set[int] = set()
    while found:
        mortal_ids |= found
        found = set(compress(owner_ids, map(found.__contains__, referent_ids))) - mortal_ids
    return mortal_ids


def _immortalize_untracked(values: Iterable[Any]) -> None:
    """Covers strings, numbers, code and the tuples of those, which the collector does not list."""
    for value in values:
        if sys.getrefcount(value) >= IMMORTAL_COUNT_MIN or gc.is_tracked(value) or _must_stay_mortal(value):
            continue
        _set_immortal(value)
        if type(value) is tuple:
            _immortalize_untracked(value)
        elif type(value) is CodeType:
            _immortalize_untracked((value.co_consts, *value.co_consts, value.co_names, value.co_name, value.co_qualname, value.co_filename))
            _respecialize_constant_loads(value)


def _set_immortal(value: object) -> None:
    # CPython 3.14 has no public function for this. A static object must keep its higher count.
    if sys.getrefcount(value) < IMMORTAL_COUNT_MIN:
        ctypes.c_int32.from_address(id(value)).value = IMMORTAL_COUNT


def _respecialize_constant_loads(code: Any) -> None:
    """An instruction that has once loaded a mortal constant would increment its count without checking it again."""
    instructions: bytes = code._co_code_adaptive
    if LOAD_CONST_MORTAL not in instructions[::CODE_UNIT_BYTES]:
        return
    if min(map(sys.getrefcount, code.co_consts), default=0) < IMMORTAL_COUNT_MIN:
        return
    # Only the unspecialized copy tells instructions from inline caches, which it has zeroed.
    original: bytes = code.co_code
    for offset in range(0, len(original), CODE_UNIT_BYTES):
        if original[offset] == LOAD_CONST and instructions[offset] == LOAD_CONST_MORTAL:
            instruction = ctypes.c_uint8.from_address(id(code) + CodeType.__basicsize__ + offset)
            assert instruction.value == LOAD_CONST_MORTAL
            instruction.value = LOAD_CONST_IMMORTAL
