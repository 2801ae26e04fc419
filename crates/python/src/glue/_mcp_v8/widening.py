"""Wraps a NumPy function so that it uses int64 where a 64-bit machine does. A type depends only on the arguments' types."""

import inspect
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import wraps
from typing import Any

import numpy as np

from .callers import is_user_code

type Function = Callable[..., Any]
type Adapter = Callable[[Function], Function]

WIDE_BYTES = 8
NATIVE_TYPES = {
    **dict.fromkeys(("int", "int_", "intp", "long", "l", "n", "p"), np.int64),
    **dict.fromkeys(("uint", "uintp", "ulong", "L", "N", "P"), np.uint64),
}
TOTAL_TYPES = {"b": np.int64, "i": np.int64, "u": np.uint64}

_NEUTRAL_TYPES = frozenset({type(None), bool, int, float, str, range, slice, np.bool, np.int64, np.float64})
_SEQUENCES = (list, tuple, range)
_NARROW_DTYPES = (np.dtypes.LongDType, np.dtypes.IntDType)


def native_dtype(dtype: Any) -> Any:
    """Replaces the names of the default integer, also in the fields of a structured type."""
    if dtype is int:
        return np.int64
    if type(dtype) is str:
        return NATIVE_TYPES.get(dtype, dtype)
    if type(dtype) is list:
        return [(*field[:1], *native_dtype(field[1:])) if type(field) is tuple else native_dtype(field) for field in dtype]
    if type(dtype) is tuple:
        return tuple(map(native_dtype, dtype))
    if type(dtype) is dict and "formats" in dtype:
        return dtype | {"formats": list(map(native_dtype, dtype["formats"]))}
    return dtype


def is_narrow(value: Any) -> bool:
    return isinstance(value, (np.ndarray, np.generic)) and type(value.dtype) in _NARROW_DTYPES


def widen(value: Any) -> Any:
    if type(value) is tuple or type(value) is list:
        return type(value)(map(widen, value))
    return value.astype(np.int64) if is_narrow(value) else value


def may_have_small_integers(values: Iterable[Any]) -> bool:
    """Whether an int32 result could be int32 natively too, or a view of an argument."""
    if _NEUTRAL_TYPES.issuperset(map(type, values)):
        return False
    for value in values:
        if isinstance(value, (list, tuple)):
            if may_have_small_integers(value):
                return True
        elif (dtype := getattr(value, "dtype", None)) is not None:
            if getattr(dtype, "kind", None) in ("i", "u") and getattr(dtype, "itemsize", 0) < WIDE_BYTES:
                return True
        elif not (type(value) in _NEUTRAL_TYPES or isinstance(value, int) or callable(value)):
            return True
    return False


def as_operand(value: Any) -> Any:
    """Converts a sequence of Python's integers to an int64 array, and returns other values unchanged."""
    first = value
    while type(first) in _SEQUENCES and first:
        first = first[0]
    if first is not value and isinstance(first, int) and not may_have_small_integers(value):
        # The function itself reports a ragged list.
        with suppress(ValueError):
            return widen(np.asarray(value))
    return value


def _dtype_position(function: Function) -> int:
    try:
        parameters = inspect.signature(function).parameters.values()
        return [parameter.name for parameter in parameters if parameter.kind < parameter.VAR_POSITIONAL].index("dtype")
    except ValueError:
        return sys.maxsize


def typed(function: Function, untyped: Function | None = None, position: int | None = None) -> Function:
    """`int` means int64 in the argument `dtype`. A call without that argument goes to `untyped`."""
    position = _dtype_position(function) if position is None else position
    untyped = untyped or function

    def call(*args: Any, **options: Any) -> Any:
        if len(args) > position and args[position] is not None:
            return function(*args[:position], native_dtype(args[position]), *args[position + 1 :], **options)
        if options.get("dtype") is not None:
            options["dtype"] = native_dtype(options["dtype"])
            return function(*args, **options)
        return untyped(*args, **options)

    return call


def describing(function: Function) -> Function:
    """For a function whose positional arguments are all types."""
    return lambda *args, **options: function(*map(native_dtype, args), **options)


def creating(function: Function) -> Function:
    """For a function that builds arrays from its arguments' values."""

    def call(*args: Any, **options: Any) -> Any:
        result = function(*args, **options)
        has_narrow = any(map(is_narrow, result)) if type(result) in _SEQUENCES else is_narrow(result)
        return widen(result) if has_narrow and not may_have_small_integers((*args, *options.values())) else result

    return typed(function, call)


def counting(function: Function) -> Function:
    """For a function whose integer results, such as indexes and counts, have the default type whatever its arguments are."""

    def call(*args: Any, **options: Any) -> Any:
        result = function(*args, **options)
        return result if options.get("out") is not None else widen(result)

    return typed(function, call)


def computing(function: Function, start: int = 0, stop: int = 2) -> Function:
    """For arithmetic on the arguments from `start` to `stop`, which must have 64 bits beforehand."""

    def call(*args: Any, **options: Any) -> Any:
        operands = args[start:stop]
        # Beside an array, Python's integers take that array's type.
        is_scalar = set(map(type, operands)) == {int} and all(-(2**63) <= operand < 2**63 for operand in operands)
        return function(*args[:start], *map(np.int64 if is_scalar else as_operand, operands), *args[stop:], **options)

    return typed(function, call)


def totalling(function: Function, data_position: int = 0) -> Function:
    """For sums and products, which promote every small integer to the default type."""
    position = _dtype_position(function)

    def call(*args: Any, **options: Any) -> Any:
        data = args[data_position] if len(args) > data_position else None
        if type(data) in _SEQUENCES:
            data = np.asarray(data)
            args = (*args[:data_position], data, *args[data_position + 1 :])
        if isinstance(data, (np.ndarray, np.generic)) and data.dtype.kind in TOTAL_TYPES:
            has_output = options.get("out") is not None or (len(args) > position + 1 and args[position + 1] is not None)
            dtype = None if has_output else TOTAL_TYPES[data.dtype.kind]
            if len(args) > position:
                return function(*args[:position], dtype, *args[position + 1 :], **options)
            options["dtype"] = dtype
        return function(*args, **options)

    return typed(function, call, position)


def drawing(function: Function) -> Function:
    """For `randint`, which returns a single number of its default type as a Python integer."""
    position = _dtype_position(function)

    def call(*args: Any, **options: Any) -> Any:
        dtype = args[position] if len(args) > position else options.pop("dtype", int)
        result = function(*args[:position], dtype=native_dtype(dtype), **options)
        return int(result) if dtype is int and isinstance(result, np.generic) else result

    return call


def narrowing(function: Function, position: int, name: str) -> Function:
    """Lets an index or count argument be int64. The conversion raises an error if a value does not fit."""

    def narrow(value: Any) -> Any:
        dtype = getattr(value, "dtype", None)
        is_wide = (getattr(dtype, "kind", None), getattr(dtype, "itemsize", None)) in (("i", WIDE_BYTES), ("u", WIDE_BYTES // 2))
        return np.asanyarray(value, np.intp) if is_wide else value

    @wraps(function)
    def call(*args: Any, **options: Any) -> Any:
        if len(args) > position:
            return function(*args[:position], narrow(args[position]), *args[position + 1 :], **options)
        if name in options:
            options[name] = narrow(options[name])
        return function(*args, **options)

    return call


def for_user(function: Function, adapt: Adapter) -> Function:
    """Applies the adapter only to calls from the user's code."""
    adapted = adapt(function)
    name = function.__name__

    @wraps(function)
    def call(*args: Any, **options: Any) -> Any:
        caller = sys._getframe().f_back
        # Compiled library code has no frame, so the user's frame must also mention the function.
        is_user = caller is not None and is_user_code(caller) and (name in caller.f_code.co_names or name.startswith("__"))
        return (adapted if is_user else function)(*args, **options)

    return call
