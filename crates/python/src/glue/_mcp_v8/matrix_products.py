"""Makes NumPy's floating-point products use the worker's kernel. `dot` has a loop of its own, so it is passed to `matmul`."""

import ctypes
from functools import wraps
from typing import Any

import numpy as np
from _mcp_v8_core import accelerate_matmul

from .builtin_types import set_method
from .widening import Function

FLOAT_TYPES = (np.dtype("float32"), np.dtype("float64"))
# Below this, `dot` itself is faster than the detour.
MULTIPLICATIONS_MIN = 4096
# A shorter list is not converted to find out its size.
LIST_ITEMS_MIN = 16
# The result for another subclass, such as a masked array, may depend on its operands' attributes.
ARRAY_TYPES = (np.ndarray, np.matrix, np.memmap)

_ndarray = np.ndarray
_matmul = np.matmul


def install() -> None:
    for dtype in FLOAT_TYPES:
        accelerate_matmul(id(_matmul), _matmul.types.index(f"{dtype.char * 2}->{dtype.char}"), dtype.itemsize)
    set_method(_ndarray, "dot", _accelerated(_ndarray.dot))
    _replace_implementation(np.dot, _accelerated(np.dot._implementation))


def _replace_implementation(dispatcher: Any, replacement: Function) -> None:
    """Modules have already bound the dispatcher to their own names, and `__array_function__` identifies it."""
    fields = (ctypes.c_size_t * (type(dispatcher).__basicsize__ // ctypes.sizeof(ctypes.c_size_t))).from_address(id(dispatcher))
    # The field does not count as a reference.
    dispatcher._accelerated = replacement
    fields[list(fields).index(id(dispatcher._implementation))] = id(replacement)


def _accelerated(original: Function) -> Function:
    @wraps(original)
    def dot(a: Any, b: Any, out: Any = None) -> Any:
        left = a if type(a) is _ndarray else _as_array(a)
        right = b if type(b) is _ndarray else _as_array(b)
        if left is None or right is None or not left.ndim or left.size * right.size <= MULTIPLICATIONS_MIN * left.shape[-1]:
            return original(a, b, out)
        dtype = _product_type(left, right)
        is_plain = out is None and type(left) is type(right) is _ndarray
        if dtype is None or (not is_plain and left.ndim == right.ndim == 1):
            return original(a, b, out)
        product = _multiply(np.asarray(left), np.asarray(right), dtype)
        if is_plain:
            return product
        # A product without terms checks `out` and chooses the result's class. It comes last, because it may overwrite an operand.
        result = original(left[..., :0], right[:0] if right.ndim == 1 else right[..., :0, :], out)
        np.copyto(np.asarray(result), product)
        return result

    return dot


def _as_array(value: Any) -> Any:
    """Returns None for a value that `dot` should get as it is."""
    if isinstance(value, _ndarray):
        return value if type(value) in ARRAY_TYPES else None
    is_large = len(value) >= LIST_ITEMS_MIN if type(value) in (list, tuple) else type(value).__name__ in ("DataFrame", "Series")
    return _as_array(np.asanyarray(value)) if is_large else None


def _product_type(left: Any, right: Any) -> Any:
    """Returns None unless the shapes match and the kernel has the type."""
    if not right.ndim or left.shape[-1] != right.shape[-min(right.ndim, 2)]:
        return None
    if left.dtype.kind not in "biuf" or right.dtype.kind not in "biuf":
        return None
    dtype = np.promote_types(left.dtype, right.dtype)
    return dtype if dtype in FLOAT_TYPES else None


def _multiply(left: Any, right: Any, dtype: Any) -> Any:
    if right.ndim <= 2:
        return _matmul(left, right, dtype=dtype, order="C")
    # `matmul` would pair the matrices of two stacks, whereas `dot` combines each with all others.
    columns = np.moveaxis(right, -2, 0)
    product = _matmul(left, columns.reshape(len(columns), -1), dtype=dtype, order="C")
    return product.reshape(left.shape[:-1] + columns.shape[1:])
