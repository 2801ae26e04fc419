"""Makes every overflow of a 32-bit integer raise OverflowError. overflows.js checks arrays, and this module the rest."""

import operator
import sys
import warnings
from array import array as word_array
from functools import wraps
from typing import Any

import numpy as np
from _mcp_v8_core import watch_cast, watch_dtype, watch_time_cast, watch_ufunc

from .builtin_types import set_method
from .callers import is_user_code
from .widening import Function, is_narrow, native_dtype

WATCHED_UFUNCS = (
    *("add", "subtract", "multiply", "square", "power", "left_shift", "lcm", "gcd", "floor_divide", "divmod", "negative", "absolute"),
    *("matmul", "vecdot", "matvec", "vecmat"),
)
# C's int and long have separate loops, and NumPy uses either for its default integer.
NARROW_TYPES = (np.intc, np.long)
WIDER_NUMBERS = ("uintc", "ulong", "int64", "uint64", "float32", "float64")
# Larger exponents and shifts overflow just the same, and would take long to compute.
EXPONENT_MAX = 64
BINARY_OPERATORS: dict[str, Function] = {
    "add": operator.add,
    "sub": operator.sub,
    "mul": operator.mul,
    "floordiv": lambda dividend, divisor: dividend // (divisor or 1),
    "pow": lambda base, exponent, *_: base ** min(exponent, EXPONENT_MAX),
    "lshift": lambda value, bits: value << min(max(bits, 0), EXPONENT_MAX),
}
# These modules convert values to find out whether they fit.
TRIAL_MODULES = ("pandas.core.dtypes.cast", "pandas.core.arrays.integer")

# Tells overflows.js that the caller of a conversion expects overflows. Calling JavaScript would slow down every `astype`.
_mute_flag = word_array("i", [False])


def install() -> None:
    for scalar_type in NARROW_TYPES:
        _watch_arrays(np.dtype(scalar_type))
        _watch_scalars(scalar_type)
    _adapt_astype()
    _watch_einsum()


def _watch_arrays(dtype: Any) -> None:
    core = sys.modules["numpy._core._multiarray_umath"]
    mute_address = _mute_flag.buffer_info()[0]
    for name in WATCHED_UFUNCS:
        ufunc = getattr(np, name)
        watch_ufunc(name, id(ufunc), ufunc.types.index(f"{dtype.char * ufunc.nin}->{dtype.char * ufunc.nout}"))
    watch_dtype(id(core._ARRAY_API), id(dtype))
    for source in map(np.dtype, WIDER_NUMBERS):
        cast = core._get_castingimpl(type(source), type(dtype))
        watch_cast(source.name, id(cast), mute_address)
    for source in map(np.dtype, ("datetime64", "timedelta64")):
        watch_time_cast(id(core._ARRAY_API), id(source), dtype.num, mute_address)


def _watch_scalars(scalar_type: type) -> None:
    def watch(name: str, exact: Function, *, is_reflected: bool = False) -> None:
        original = getattr(scalar_type, name)

        @wraps(original)
        def checked(*operands: Any) -> Any:
            result = original(*operands)
            if type(result) in NARROW_TYPES and not -(2**31) <= exact(*map(int, operands[::-1] if is_reflected else operands)) < 2**31:
                raise OverflowError(
                    "the result does not fit in 32 bits. In WebAssembly, libraries create int32 where they natively create int64: "
                    "convert the operands with int() first. For arithmetic that wraps around, use uint32."
                )
            return result

        set_method(scalar_type, name, checked)

    for name, exact in BINARY_OPERATORS.items():
        watch(f"__{name}__", exact)
        watch(f"__r{name}__", exact, is_reflected=True)
    watch("__neg__", operator.neg)
    watch("__abs__", abs)


def _adapt_astype() -> None:
    original: Function = np.ndarray.astype

    @wraps(original)
    def astype(array: Any, /, dtype: Any, *args: object, **options: object) -> object:
        caller = sys._getframe().f_back
        if is_user_code(caller):
            dtype = native_dtype(dtype)
            if array.dtype.kind == "f" and np.dtype(dtype).kind in "iu" and not np.isfinite(array).all():
                warnings.warn("invalid value encountered in cast", RuntimeWarning, stacklevel=2)
            # This wraps around natively too. A dtype object, in contrast, may stand for the default integer.
            may_wrap = array.dtype.kind in "iu" and (dtype is np.int32 or (type(dtype) is str and dtype.lstrip("<>") in ("int32", "i4")))
        else:
            may_wrap = caller is not None and caller.f_globals.get("__name__") in TRIAL_MODULES
        _mute_flag[0] = may_wrap
        try:
            return original(array, dtype, *args, **options)
        finally:
            _mute_flag[0] = False

    set_method(np.ndarray, "astype", astype)


def _watch_einsum() -> None:
    """`einsum` has loops of its own, so a 32-bit result is computed again in 64 bits, and converted with the check."""
    module: Any = sys.modules["numpy._core.einsumfunc"]
    original = module.c_einsum

    def check(operands: tuple[object, ...], options: dict[str, object]) -> None:
        np.asarray(original(*operands, **options | {"dtype": np.int64, "casting": "unsafe"})).astype(np.intp)

    def einsum(*operands: object, out: Any = None, **options: object) -> object:
        if out is not None:
            if is_narrow(out):
                check(operands, options)
            return original(*operands, out=out, **options)
        result = original(*operands, **options)
        if is_narrow(result):
            check(operands, options)
        return result

    module.c_einsum = einsum
