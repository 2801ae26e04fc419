"""Prevents silent overflows of NumPy's default integer, which has only 32 bits in WebAssembly.

Totals and `astype(int)` use 64 bits where they need them. Other operations wrap around, and overflows.js warns of that.
"""

import gc
import sys
from array import array as word_array
from collections.abc import Callable
from functools import wraps
from types import FrameType
from typing import Any

from _mcp_v8_core import type_modified, watch_cast, watch_dtype, watch_time_cast, watch_ufunc

from . import hooks

WIDE_BYTES = 8
WATCHED_UFUNCS = (
    *("add", "subtract", "multiply", "square", "power", "left_shift", "lcm", "negative", "absolute"),
    *("matmul", "vecdot", "matvec", "vecmat"),
)
# C's int and long have separate loops, and NumPy uses either for its default integer.
DEFAULT_INTEGERS = ("intc", "long")
WIDER_NUMBERS = ("uintc", "ulong", "int64", "uint64", "float32", "float64")

# Tells overflows.js that the caller of a conversion expects overflows. Calling JavaScript would slow down every `astype`.
_mute_flag = word_array("i", [False])


def install() -> None:
    for adapt in _widen_reductions, _widen_astype, _widen_einsum, _widen_parsers, _watch_arithmetic, _watch_casts:
        hooks.after_import("numpy", adapt)
    for adapt_pandas in _widen_pandas_int, _widen_to_numpy:
        hooks.after_import("pandas", adapt_pandas)


def _is_default_integer(dtype: object) -> bool:
    return dtype is int or (type(dtype) is str and dtype == "int")


def _is_int32(dtype: object) -> bool:
    """Whether the caller has clearly asked for 32 bits. `numpy.int32` is the same object as `numpy.int_` here."""
    return type(dtype) is str and dtype in ("int32", "i4", "<i4", ">i4")


def _narrow_if_exact(wide: Any, dtype: object = "intp") -> Any:
    """A result that fits keeps its usual type, because NumPy rejects int64 as an index type."""
    narrow = wide.astype(dtype)
    return narrow if (narrow.__array__() == wide.__array__()).all() else wide


def _is_trial(caller: FrameType | None) -> bool:
    """Libraries call `astype` to find out whether values fit. One module of pandas calls it on the user's behalf."""
    if caller is None:
        return False
    path = caller.f_code.co_filename
    return caller.f_globals is globals() or (path.startswith("/lib/") and not path.endswith("/pandas/core/dtypes/astype.py"))


def _watch_arithmetic(numpy: Any) -> None:
    for dtype in map(numpy.dtype, DEFAULT_INTEGERS):
        for name in WATCHED_UFUNCS:
            ufunc = getattr(numpy, name)
            watch_ufunc(name, id(ufunc), ufunc.types.index(f"{dtype.char * ufunc.nin}->{dtype.char}"))
        watch_dtype(id(numpy._core._multiarray_umath._ARRAY_API), id(dtype))


def _watch_casts(numpy: Any) -> None:
    core = numpy._core._multiarray_umath
    for target in map(numpy.dtype, DEFAULT_INTEGERS):
        for source in map(numpy.dtype, WIDER_NUMBERS):
            cast = core._get_castingimpl(type(source), type(target))
            watch_cast(source.name, id(cast), _mute_flag.buffer_info()[0])
        for source in numpy.dtype("datetime64"), numpy.dtype("timedelta64"):
            watch_time_cast(id(core._ARRAY_API), id(source), target.num)


def _widen_astype(numpy: Any) -> None:
    """Makes `array.astype(int)` return int64 if a value needs it."""
    original = numpy.ndarray.astype

    @wraps(original)
    def astype(array: Any, /, dtype: object, *args: object, **kwargs: object) -> object:
        if _is_default_integer(dtype) and not numpy.can_cast(array.dtype, int):
            return _narrow_if_exact(original(array, numpy.int64, *args, **kwargs))
        was_muted = _mute_flag[0]
        _mute_flag[0] = _is_int32(dtype) or _is_trial(sys._getframe().f_back)
        try:
            return original(array, dtype, *args, **kwargs)
        finally:
            _mute_flag[0] = was_muted

    # A type that is defined in C refuses assignments, but its read-only view refers to an ordinary dictionary.
    [members] = gc.get_referents(vars(numpy.ndarray))
    astype.__module__ = "numpy"
    members["astype"] = astype
    type_modified(id(numpy.ndarray))


def _widen_einsum(numpy: Any) -> None:
    """Repeats in 64 bits an `einsum` that has computed default integers."""
    original = numpy._core.einsumfunc.c_einsum

    def has_default_integers(value: object) -> bool:
        return isinstance(value, numpy.ndarray | numpy.generic) and value.dtype == numpy.intp

    def widened(*operands: object, **options: object) -> Any:
        result = original(*operands, **options)
        # A view, such as a diagonal, must stay one.
        if not has_default_integers(result) or result.base is not None or _is_int32(options.get("dtype")):
            return result
        return _narrow_if_exact(original(*operands, **options | {"dtype": numpy.int64, "casting": "unsafe"}))

    def einsum(*operands: object, out: Any = None, **options: object) -> object:
        if out is None:
            return widened(*operands, **options)
        if has_default_integers(out):
            # The output cannot be widened, but this conversion reports the overflow.
            numpy.copyto(numpy.empty_like(out), numpy.asarray(widened(*operands, **options)), casting="unsafe")
        return original(*operands, out=out, **options)

    numpy._core.einsumfunc.c_einsum = einsum


def _widen_parsers(numpy: Any) -> None:
    """Makes `fromstring` and `fromfile` return int64 if a number in a text needs it."""

    def widen(original: Callable[..., object]) -> Callable[..., object]:
        @wraps(original)
        def parse(*args: object, **kwargs: object) -> object:
            options = dict(zip(("dtype", "count", "sep", "offset"), args[1:], strict=False), **kwargs)
            dtype = options.get("dtype")
            # Without a separator, the data is binary and the dtype describes its layout.
            if not options.get("sep") or _is_int32(dtype) or numpy.dtype(dtype) != numpy.intp:
                return original(*args, **kwargs)
            return _narrow_if_exact(original(*args[:1], **options | {"dtype": numpy.int64}))

        return parse

    numpy.fromstring = widen(numpy.fromstring)
    numpy.fromfile = widen(numpy.fromfile)


def _widen_to_numpy(pandas: Any) -> None:
    """Makes `to_numpy(int)` return int64 if a value needs it."""

    def widen(original: Callable[..., object]) -> Callable[..., object]:
        @wraps(original)
        def to_numpy(data: object, /, dtype: object = None, *args: object, **kwargs: object) -> object:
            if _is_default_integer(dtype):
                return _narrow_if_exact(original(data, "int64", *args, **kwargs))
            return original(data, dtype, *args, **kwargs)

        return to_numpy

    for owner in pandas.DataFrame, pandas.core.base.IndexOpsMixin, pandas.core.arrays.BaseMaskedArray:
        owner.to_numpy = widen(owner.to_numpy)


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
    """Computes sums and products in 64 bits."""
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
        return _narrow_if_exact(wide, numpy.intp if is_signed else numpy.uintp)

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
