"""Adapts the methods of NumPy's types to 64-bit integers. The user's code and libraries share these types."""

import sys
from functools import partial, wraps
from typing import Any

import numpy as np
from _mcp_v8_core import widen_boolean_arithmetic

from . import hooks
from .builtin_types import set_method
from .callers import is_user_code
from .widening import (
    Adapter,
    Function,
    computing,
    counting,
    describing,
    drawing,
    for_user,
    may_have_small_integers,
    narrowing,
    native_dtype,
    totalling,
    typed,
    widen,
)

INDEX_ARGUMENTS = {"repeat": (1, "repeats"), "choose": (0, "self"), "put": (1, "indices"), "searchsorted": (3, "sorter")}
DISTRIBUTIONS = "binomial geometric hypergeometric logseries multinomial negative_binomial poisson random_integers zipf"


def install() -> None:
    _adapt_arrays()
    _adapt_ufuncs()
    _adapt_dtypes()
    _adapt_vectorize()
    adapt_methods(np.iinfo, "__init__", describing)
    adapt_methods(np.memmap, "__new__", typed)
    adapt_methods(np.matrix, "__new__", _constructing)
    adapt_methods(np.poly1d, "__init__", partial(computing, start=1))
    for index_trick in np.r_, np.c_, np.mgrid, np.ogrid:
        adapt_methods(type(index_trick), "__getitem__", _constructing)
    hooks.after_import("numpy.random", _adapt_random)
    hooks.after_import("numpy.ma", lambda module: adapt_methods(module.MaskedArray, "__new__", _constructing))


def adapt_methods(owner: type, names: str, adapt: Adapter) -> None:
    for name in names.split():
        set_method(owner, name, for_user(getattr(owner, name), adapt))


def _constructing(method: Function) -> Function:
    """For a method whose result has the type of the first argument after `self`."""

    def call(*args: Any, **options: Any) -> Any:
        result = method(*args, **options)
        return result if may_have_small_integers(args[1:2] or options.values()) else widen(result)

    return typed(method, call)


def _is_unsigned(value: object) -> bool:
    """Unsigned overflows cannot be errors, because hash functions rely on them. So libraries get wide totals too."""
    return isinstance(value, np.ndarray) and value.dtype.kind == "u"


def _adapt_total(owner: type, name: str) -> None:
    original = getattr(owner, name)
    is_ufunc = owner is np.ufunc
    position = int(is_ufunc)
    total = totalling(original, position)
    other_reduction = computing(original, start=1)

    @wraps(original)
    def call(*args: Any, **options: Any) -> Any:
        caller = sys._getframe().f_back
        is_user = caller is not None and is_user_code(caller) and name in caller.f_code.co_names
        if is_ufunc and args[0] is not np.add and args[0] is not np.multiply:
            return (other_reduction if is_user else original)(*args, **options)
        is_wide = is_user or (len(args) > position and _is_unsigned(args[position]))
        return (total if is_wide else original)(*args, **options)

    set_method(owner, name, call)


def _adapt_arrays() -> None:
    for name, argument in INDEX_ARGUMENTS.items():
        set_method(np.ndarray, name, narrowing(getattr(np.ndarray, name), *argument))
    for name in "sum", "prod", "cumsum", "cumprod", "trace":
        _adapt_total(np.ndarray, name)
    adapt_methods(np.ndarray, "argmax argmin argpartition argsort nonzero searchsorted", counting)
    adapt_methods(np.ndarray, "view", partial(typed, position=1))


def _adapt_ufuncs() -> None:
    set_method(np.ufunc, "reduceat", narrowing(np.ufunc.reduceat, 2, "indices"))
    for name in "reduce", "accumulate", "reduceat":
        _adapt_total(np.ufunc, name)
    adapt_methods(np.ufunc, "outer", partial(computing, start=1, stop=3))


def _adapt_dtypes() -> None:
    int64 = np.dtypes.Int64DType

    def comparing(original: Function) -> Function:
        def compare(dtype: object, other: object) -> object:
            if (other is int or type(other) is str) and (caller := sys._getframe().f_back) is not None:
                # pandas evaluates `df.dtypes == int` for the user.
                is_for_user = is_user_code(caller) or "/pandas/" in caller.f_code.co_filename
                other = native_dtype(other) if is_for_user else other
            return original(dtype, other)

        return compare

    for name in "__eq__", "__ne__":
        set_method(int64, name, comparing(getattr(int64, name)))
    python_int = next(kind for kind in int64.__mro__[1].__subclasses__() if kind.__name__ == "_PyLongDType")
    widen_boolean_arithmetic(id(python_int), id(np.dtypes.BoolDType), id(int64))
    # The text of an array omits the default type.
    sys.modules["numpy._core.arrayprint"]._typelessdata[0] = np.int64


def _adapt_vectorize() -> None:
    """`vectorize` takes the type of all results from the first."""
    original = vars(np.vectorize)["_get_ufunc_and_otypes"]

    def get_ufunc_and_types(vectorized: Any, *args: object, **options: object) -> object:
        ufunc, types = original(vectorized, *args, **options)
        return ufunc, types.replace("l", "q") if vectorized.otypes is None and hasattr(vectorized, "_is_from_user") else types

    def initializing(initialize: Function) -> Function:
        def call(vectorized: Any, *args: object, **options: object) -> None:
            if "otypes" in options:
                options["otypes"] = native_dtype(options["otypes"])
            initialize(vectorized, *args[:1], *map(native_dtype, args[1:2]), *args[2:], **options)
            vectorized._is_from_user = True

        return call

    set_method(np.vectorize, "_get_ufunc_and_otypes", get_ufunc_and_types)
    adapt_methods(np.vectorize, "__init__", initializing)
    adapt_methods(np.vectorize, "__call__", partial(computing, start=1, stop=sys.maxsize))


def _adapt_random(module: Any) -> None:
    legacy = module.RandomState
    set_method(legacy, "binomial", narrowing(legacy.binomial, 1, "n"))
    for name in "geometric", "negative_binomial":
        set_method(legacy, name, _refusing_saturation(getattr(legacy, name)))
    for name in "binomial", "geometric", "negative_binomial":
        setattr(module, name, getattr(module.mtrand._rand, name))
    adapt_methods(legacy, DISTRIBUTIONS, counting)
    adapt_methods(legacy, "randint", drawing)
    adapt_methods(legacy, "choice permutation", _constructing)
    set_method(module.Generator, "choice", _refusing_large_populations(module.Generator.choice))
    adapt_methods(module.Generator, "choice permutation permuted", _constructing)
    adapt_methods(module.Generator, "integers", typed)


def _refusing_saturation(method: Function) -> Function:
    @wraps(method)
    def draw(*args: object, **options: object) -> object:
        numbers = method(*args, **options)
        if np.any(numbers == np.iinfo(np.int32).max):
            raise OverflowError("a random number does not fit in 32 bits; use np.random.default_rng()")
        return numbers

    return draw


def _refusing_large_populations(method: Function) -> Function:
    """NumPy's loop counter would overflow, and never reach its end."""

    @wraps(method)
    def choice(generator: object, a: Any, size: object = None, replace: bool = True, *args: object, **options: object) -> object:
        if not replace and isinstance(a, int | np.integer) and a >= 2**31:
            raise OverflowError("the population's size does not fit in 32 bits; use random.sample(range(n), size)")
        return method(generator, a, size, replace, *args, **options)

    return choice
