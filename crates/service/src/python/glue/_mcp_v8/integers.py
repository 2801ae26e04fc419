"""Prevents silent overflows of NumPy's default integer, which has only 32 bits in WebAssembly.

Totals and conversions use 64 bits where they need them. Other arithmetic wraps around, and overflows.js warns of that.
"""

import gc
import sys
from collections.abc import Callable
from functools import wraps
from typing import Any

from _mcp_v8_core import type_modified, watch_dot, watch_ufunc

from . import hooks

WIDE_BYTES = 8
WATCHED_UFUNCS = ("add", "subtract", "multiply", "square", "power", "left_shift", "matmul")


def install() -> None:
    for adapt in _widen_reductions, _widen_astype, _watch_arithmetic:
        hooks.after_import("numpy", adapt)
    hooks.after_import("pandas", _widen_pandas_int)


def _is_default_integer(dtype: object) -> bool:
    return dtype is int or (type(dtype) is str and dtype == "int")


def _watch_arithmetic(numpy: Any) -> None:
    # C's int and long have separate loops, and NumPy uses either for its default integer.
    for dtype in numpy.dtype("i"), numpy.dtype("l"):
        for name in WATCHED_UFUNCS:
            ufunc = getattr(numpy, name)
            watch_ufunc(name, id(ufunc), ufunc.types.index(f"{dtype.char * ufunc.nin}->{dtype.char}"))
        watch_dot(id(numpy._core._multiarray_umath._ARRAY_API), id(dtype))


def _widen_astype(numpy: Any) -> None:
    """Makes `array.astype(int)` return int64 if a value needs it."""
    original = numpy.ndarray.astype

    @wraps(original)
    def astype(array: Any, /, dtype: object, *args: object, **kwargs: object) -> object:
        if not _is_default_integer(dtype) or numpy.can_cast(array.dtype, int):
            return original(array, dtype, *args, **kwargs)
        wide = original(array, numpy.int64, *args, **kwargs)
        narrow = original(wide, int)
        return narrow if numpy.array_equal(narrow, wide) else wide

    # A type that is defined in C refuses assignments, but its read-only view refers to an ordinary dictionary.
    [members] = gc.get_referents(vars(numpy.ndarray))
    astype.__module__ = "numpy"
    members["astype"] = astype
    type_modified(id(numpy.ndarray))


def _widen_pandas_int(pandas: Any) -> None:
    """Makes `int` mean int64 wherever pandas accepts a dtype."""
    original = pandas.api.types.pandas_dtype

    @wraps(original)
    def pandas_dtype(dtype: object) -> object:
        return original("int64" if _is_default_integer(dtype) else dtype)

    for name, module in list(sys.modules.items()):
        if name.startswith("pandas.") and vars(module).get("pandas_dtype") is original:
            vars(module)["pandas_dtype"] = pandas_dtype


def _widen_reductions(numpy: Any) -> None:
    """Computes sums and products in 64 bits. A result that fits keeps its usual type, because NumPy rejects int64 as an index type."""
    methods = numpy._core._methods
    functions = numpy._core.fromnumeric
    original_reduction = functions._wrapreduction
    original_call = functions._wrapfunc

    def compute(data: Any, dtype: object, out: object, operation: Callable[[Any, object], Any]) -> Any:
        if type(data) in (list, tuple, range):
            data = numpy.asarray(data)
        is_narrow = type(data) is numpy.ndarray and data.dtype.kind in "iu" and data.itemsize < WIDE_BYTES
        if not is_narrow or dtype is not None or out is not None:
            return operation(data, dtype)
        is_signed = data.dtype.kind == "i"
        wide = operation(data, numpy.int64 if is_signed else numpy.uint64)
        narrow = wide.astype(numpy.intp if is_signed else numpy.uintp)
        return narrow if (narrow == wide).all() else wide

    def widen_method(reduce: Callable[..., object]) -> Callable[..., object]:
        def widened(data: object, axis: object = 0, dtype: object = None, out: object = None, *args: object, **kwargs: object) -> object:
            return compute(data, dtype, out, lambda array, chosen: reduce(array, axis, chosen, out, *args, **kwargs))

        return widened

    def reduction(data: object, ufunc: object, method: str, axis: object, dtype: object, out: object, *args: Any, **kwargs: Any) -> object:
        if method not in ("sum", "prod"):
            return original_reduction(data, ufunc, method, axis, dtype, out, *args, **kwargs)
        return compute(data, dtype, out, lambda array, chosen: original_reduction(array, ufunc, method, axis, chosen, out, *args, **kwargs))

    def call(data: object, method: str, *args: object, **kwargs: object) -> object:
        if method not in ("cumsum", "cumprod") or args:
            return original_call(data, method, *args, **kwargs)
        dtype = kwargs.pop("dtype", None)
        return compute(data, dtype, kwargs.get("out"), lambda array, chosen: original_call(array, method, dtype=chosen, **kwargs))

    methods.umr_sum = widen_method(methods.umr_sum)
    methods.umr_prod = widen_method(methods.umr_prod)
    functions._wrapreduction = reduction
    functions._wrapfunc = call
