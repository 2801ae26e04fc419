"""The modules that the user's code gets from `import numpy`. Their default integer has 64 bits, and libraries keep the originals."""

from functools import partial, update_wrapper
from pkgutil import resolve_name
from types import ModuleType
from typing import Any

import numpy as np

from . import hooks
from .integer_methods import DISTRIBUTIONS
from .widening import NATIVE_TYPES, Adapter, Function, computing, counting, creating, describing, drawing, totalling, typed, widen


def _selecting(function: Function) -> Function:
    """With one argument, `where` returns indexes."""
    choose = computing(function, start=1, stop=3)
    return lambda *args, **options: widen(function(*args)) if len(args) == 1 and not options else choose(*args, **options)


def _deduplicating(function: Function) -> Function:
    """`unique` returns values, and optionally indexes and counts."""
    compute = computing(function, stop=1)

    def call(*args: Any, **options: Any) -> Any:
        result = compute(*args, **options)
        if not isinstance(result, tuple):
            return result
        return getattr(result, "_make", tuple)([result[0], *widen(result[1:])])

    return call


def _parsing(function: Function) -> Function:
    return typed(function, position=1)


def _summing_products(function: Function) -> Function:
    """The other form of `einsum` has lists of subscripts between its operands."""
    compute = computing(function, start=1, stop=64)
    return lambda first, *args, **options: (compute if isinstance(first, str) else function)(first, *args, **options)


def _refusing_error_modes(function: Function) -> Function:
    """WebAssembly has no floating-point flags, so NumPy never notices these errors. Libraries set the modes for their own checks."""

    def call(*args: Any, **options: Any) -> Any:
        modes = dict(zip(("all", "divide", "over", "under", "invalid"), args, strict=False)) | options
        for kind, mode in modes.items():
            if isinstance(mode, str) and mode in ("raise", "call", "print", "log"):
                raise NotImplementedError(
                    f"np.{function.__name__}({kind}={mode!r}) is not available in this sandbox, where NumPy cannot detect "
                    "floating-point errors; check the result instead, as with np.isfinite(result).all()"
                )
        return function(*args, **options)

    return call


ADAPTED: dict[str, dict[Adapter, str]] = {
    "numpy": {
        creating: """amax amin append apply_along_axis around array array_split asanyarray asarray asarray_chkfinite ascontiguousarray
            asfortranarray asmatrix atleast_1d atleast_2d atleast_3d block broadcast_arrays broadcast_to choose clip column_stack compress
            concat concatenate copy delete diag diagflat diagonal dstack empty_like expand_dims extract flip fliplr flipud full hstack
            insert intersect1d max meshgrid min nan_to_num nanmax nanmin ones_like pad partition ravel repeat require reshape resize roll
            rot90 round select setdiff1d setxor1d sort split squeeze stack take tile transpose tril triu union1d vstack zeros_like""",
        counting: """arange argmax argmin argpartition argsort argwhere bincount busday_count count_nonzero diag_indices digitize
            flatnonzero genfromtxt histogram indices lexsort nanargmax nanargmin nonzero ravel_multi_index searchsorted tril_indices
            triu_indices unravel_index""",
        computing: """add bitwise_and bitwise_left_shift bitwise_or bitwise_xor convolve correlate cross divmod dot floor_divide gcd inner
            kron lcm left_shift matmul matvec maximum minimum mod multiply outer polyadd polymul polysub polyval pow power remainder
            right_shift subtract tensordot vdot vecdot vecmat""",
        partial(computing, stop=1): "abs absolute diff ediff1d full_like negative poly polyder ptp sign square trapezoid vander",
        totalling: "cumprod cumsum cumulative_prod cumulative_sum nancumprod nancumsum nanprod nansum prod sum trace",
        typed: """astype dtype empty eye frombuffer fromfile fromfunction fromiter fromregex geomspace identity linspace loadtxt logspace
            ones tri zeros""",
        describing: "can_cast issubdtype promote_types result_type",
        _deduplicating: "unique unique_all unique_counts unique_inverse unique_values",
        _parsing: "fromstring",
        _refusing_error_modes: "errstate seterr",
        _selecting: "where",
        _summing_products: "einsum",
    },
    "numpy.linalg": {partial(computing, stop=1): "matrix_power", computing: "cross matmul outer tensordot vecdot", totalling: "trace"},
    "numpy.ma": {creating: "arange array asarray empty masked_equal masked_greater masked_less masked_values masked_where ones zeros"},
    "numpy.random": {drawing: "randint", counting: DISTRIBUTIONS, creating: "choice permutation"},
    "numpy.rec": {typed: "array fromarrays fromfile fromrecords fromstring"},
}


class Substitute:
    """An adapted function. It equals the original, because libraries look up NumPy's functions in tables."""

    __wrapped__: Any

    def __init__(self, module: str, name: str, original: Function, adapt: Adapter) -> None:
        update_wrapper(self, original, updated=())
        self._call = adapt(original)
        self._location = (module, name)

    def __call__(self, /, *args: Any, **options: Any) -> Any:
        return self._call(*args, **options)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.__wrapped__, name)

    def __eq__(self, other: object) -> bool:
        return bool(other == self.__wrapped__)

    def __hash__(self) -> int:
        return hash(self.__wrapped__)

    def __repr__(self) -> str:
        return repr(self.__wrapped__)

    def __reduce__(self) -> tuple[Function, tuple[str]]:
        # A pickle must load in any Python.
        return resolve_name, (":".join(self._location),)


class UfuncSubstitute(Substitute):
    __class__ = np.ufunc


class ClassSubstitute(Substitute):
    def __instancecheck__(self, value: object) -> bool:
        return isinstance(value, self.__wrapped__)

    def __subclasscheck__(self, kind: type) -> bool:
        return issubclass(kind, self.__wrapped__)

    def __getitem__(self, parameters: object) -> object:
        return self.__wrapped__[parameters]

    def __or__(self, other: object) -> object:
        return self.__wrapped__ | other

    def __ror__(self, other: object) -> object:
        return other | self.__wrapped__


def install() -> None:
    for name in ADAPTED:
        hooks.after_import(name, _create_view)


def _create_view(module: ModuleType) -> None:
    replacements: dict[str, tuple[object, object]] = {}
    for adapt, names in ADAPTED[module.__name__].items():
        for name in names.split():
            original = getattr(module, name)
            kind = UfuncSubstitute if isinstance(original, np.ufunc) else ClassSubstitute if isinstance(original, type) else Substitute
            replacements[name] = (original, kind(module.__name__, name, original, adapt))
    if module is np:
        replacements |= {name: (vars(np)[name], native) for name, native in NATIVE_TYPES.items() if name in vars(np)}

    class View(ModuleType):
        """Stores nothing, so that a patch of either module applies to both."""

        def __getattribute__(self, name: str) -> object:
            value = getattr(module, name)
            if name in replacements and replacements[name][0] is value:
                return replacements[name][1]
            return hooks.user_views.get(value.__name__, value) if type(value) is ModuleType else value

        def __setattr__(self, name: str, value: object) -> None:
            is_restored = name in replacements and replacements[name][1] is value
            setattr(module, name, replacements[name][0] if is_restored else value)

        def __delattr__(self, name: str) -> None:
            delattr(module, name)

    hooks.user_views[module.__name__] = View(module.__name__)
