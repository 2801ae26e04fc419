"""Makes NumPy's integer results equal those of a 64-bit machine, or raise an error. INTEGERS.md has the design."""

from importlib import import_module
from typing import Any

from . import hooks

# The versions whose private structures overflows.js has been checked against.
CHECKED_NUMPY_VERSIONS = ("2.4.3",)


def install() -> None:
    hooks.after_import("numpy", _adapt_numpy)
    # pandas may be the first to import NumPy, whose adapters include those of pandas.
    hooks.observe("pandas")


def _adapt_numpy(numpy: Any) -> None:
    if numpy.__version__ not in CHECKED_NUMPY_VERSIONS:
        supported = " or ".join(CHECKED_NUMPY_VERSIONS)
        raise ImportError(f"NumPy {numpy.__version__} could return wrong integers here; the operator must supply version {supported}")
    # Reloading NumPy keeps its types and loops.
    if "numpy" not in hooks.user_views:
        # `matrix_products` depends on the same check of the version.
        for name in "integer_checks", "integer_methods", "integer_libraries", "matrix_products", "numpy_view":
            import_module(f".{name}", __package__).install()
