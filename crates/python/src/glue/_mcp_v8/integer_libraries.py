"""Gives 64 bits to the integers that pandas, SciPy and scikit-learn create from the user's types and lists."""

import sys
from functools import wraps
from typing import Any

import numpy as np

from . import hooks
from .integer_methods import adapt_methods
from .widening import TOTAL_TYPES, Function, as_operand, computing, creating, for_user, is_narrow, native_dtype, typed, widen

SPARSE_FORMATS = ("bsr", "coo", "csc", "csr", "dia", "dok", "lil")
# These modules compute with the user's numbers, and pass no indexes to compiled code.
WIDE_MODULES = (
    *("pandas.core.array_algos.masked_accumulations", "pandas.core.array_algos.masked_reductions"),
    *("scipy.linalg._special_matrices", "scipy.stats._distn_infrastructure", "scipy.stats.contingency"),
)
# Functions whose compiled loops compute in their arguments' type, without a check.
SCIPY_ARITHMETIC = {
    "scipy.signal": "convolve convolve2d correlate correlate2d",
    "scipy.ndimage": "convolve convolve1d correlate correlate1d",
}
# Estimators whose parameter `dtype` is the type of their output.
TYPED_ESTIMATORS = {
    "sklearn.feature_extraction": "DictVectorizer FeatureHasher",
    "sklearn.feature_extraction.text": "CountVectorizer HashingVectorizer",
    "sklearn.preprocessing": "OneHotEncoder OrdinalEncoder",
}


def install() -> None:
    hooks.after_import("pandas", _adapt_pandas)
    hooks.after_import("scipy.sparse", _adapt_sparse)
    for name in SCIPY_ARITHMETIC:
        hooks.after_import(name, _adapt_arithmetic)
    for name in TYPED_ESTIMATORS:
        hooks.after_import(name, _adapt_estimators)
    for name in WIDE_MODULES:
        hooks.after_import(name, _treat_as_user)


def _treat_as_user(module: Any) -> None:
    module.np = hooks.user_views["numpy"]
    if hasattr(module, "asarray"):
        module.asarray = creating(np.asarray)


def _indexing(function: Function) -> Function:
    """For a function of pandas whose first result holds positions or codes."""

    def widen_positions(value: Any) -> Any:
        return value.astype(np.int64) if getattr(value, "dtype", None) == np.intp else value

    def call(*args: object, **options: object) -> object:
        result = function(*args, **options)
        return (widen_positions(result[0]), *result[1:]) if type(result) is tuple else widen_positions(result)

    return call


def _locating(function: Function) -> Function:
    """For a function of pandas whose results all hold positions."""
    return lambda *args, **options: widen(function(*args, **options))


def _adapt_pandas(pandas: Any) -> None:
    original_dtype = pandas.api.types.pandas_dtype
    original_accumulate = pandas.core.nanops.na_accum_func
    original_diff = pandas.core.algorithms.diff
    original_get_dtype = pandas.core.dtypes.common._get_dtype

    @wraps(original_dtype)
    def pandas_dtype(dtype: object) -> object:
        return original_dtype(native_dtype(dtype))

    def accumulate(values: Any, function: Function, **options: object) -> object:
        if function.__name__ in ("cumsum", "cumprod") and values.dtype.kind in TOTAL_TYPES:
            values = values.astype(TOTAL_TYPES[values.dtype.kind], copy=False)
        return original_accumulate(values, function, **options)

    def diff(values: Any, *args: object, **options: object) -> object:
        if is_narrow(values):
            # The compiled loop has no check, but this conversion does.
            np.nan_to_num(original_diff(values.astype(np.int64), *args, **options)).astype(np.intp)
        return original_diff(values, *args, **options)

    for name, module in list(sys.modules.items()):
        if name.startswith("pandas.") and vars(module).get("pandas_dtype") is original_dtype:
            vars(module)["pandas_dtype"] = pandas_dtype
    pandas.core.nanops.na_accum_func = accumulate
    pandas.core.algorithms.diff = diff
    pandas.core.dtypes.common._get_dtype = lambda value: original_get_dtype(np.int64 if value is int else value)
    for owner in pandas.DataFrame, pandas.core.base.IndexOpsMixin, pandas.core.arrays.BaseMaskedArray:
        adapt_methods(owner, "to_numpy", typed)
    for owner in pandas.Series, pandas.Index:
        adapt_methods(owner, "argmax argmin argsort factorize searchsorted", _indexing)
    adapt_methods(pandas.Index, "get_indexer get_indexer_for get_indexer_non_unique", _locating)
    adapt_methods(pandas.MultiIndex, "get_locs", _locating)
    adapt_methods(pandas.DatetimeIndex, "indexer_at_time indexer_between_time", _locating)
    for name in "cut", "factorize", "qcut":
        setattr(pandas, name, for_user(getattr(pandas, name), _indexing))


def _adapt_sparse(sparse: Any) -> None:
    for name in SPARSE_FORMATS:
        for kind in "array", "matrix":
            adapt_methods(getattr(sparse, f"{name}_{kind}"), "__init__", _initializing_sparse)
            adapt_methods(getattr(sparse, f"{name}_{kind}"), "astype", typed)
    for name in "diags", "diags_array", "eye", "eye_array", "identity", "random", "random_array":
        setattr(sparse, name, for_user(getattr(sparse, name), typed))


def _initializing_sparse(initialize: Function) -> Function:
    def call(matrix: object, arg1: Any, *args: object, **options: object) -> None:
        # A tuple is a shape, or the data followed by its positions.
        data = (*map(as_operand, arg1[:1]), *arg1[1:]) if type(arg1) is tuple else as_operand(arg1)
        initialize(matrix, data, *args, **options)

    return typed(initialize, call)


def _adapt_estimators(module: Any) -> None:
    for name in TYPED_ESTIMATORS[module.__name__].split():
        adapt_methods(getattr(module, name), "__init__", typed)


def _adapt_arithmetic(module: Any) -> None:
    for name in SCIPY_ARITHMETIC[module.__name__].split():
        setattr(module, name, for_user(getattr(module, name), computing))
