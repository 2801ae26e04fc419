"""Adapts libraries that expect a browser, system fonts, threads, OpenSSL, 64 bits or floating-point exceptions."""

import ast
import builtins
import inspect
import itertools
import json
import logging
import operator
import os
import sys
from functools import wraps
from importlib import reload
from types import SimpleNamespace
from typing import Any

from _mcp_v8_bridge import derive_key
from pyodide.ffi import JsException

from . import runs

STYLED_ROWS_MAX = 60
GLYPH_WARNING = (
    "The figure's font lacks some characters, which appear as boxes. Use Latin, Greek or Cyrillic labels, or upload a font such as "
    "Noto Sans CJK, call matplotlib.font_manager.fontManager.addfont(path), and put its name in plt.rcParams['font.family']."
)


def patch_plotly(module: Any) -> None:
    def show(fig: object, *_args: object, config: object = None, **_options: object) -> None:
        paths = (f"/workspace/figure-{number}.html" for number in itertools.count(1))
        path = next(itertools.filterfalse(os.path.lexists, paths))
        module.write_html(fig, path, config=config)
        print(f"The interactive figure is saved as {path}. To see an image in the reply, use matplotlib.")

    module.show = show


def patch_glyph_warning(module: Any) -> None:
    module.warn_on_missing_glyph = lambda *_args: runs.current.warn_once(GLYPH_WARNING)
    # matplotlib logs a missing font again for each label.
    logging.getLogger("matplotlib.font_manager").addFilter(_is_new_message)


def _is_new_message(record: logging.LogRecord) -> bool:
    count = len(runs.current.font_messages)
    runs.current.font_messages.add(record.getMessage())
    return len(runs.current.font_messages) > count


def patch_styler(module: Any) -> None:
    module.Styler.__repr__ = lambda styler: styler.to_string(delimiter="  ", max_rows=STYLED_ROWS_MAX)


def patch_linalg(module: Any) -> None:
    """LAPACK's wrappers report a singular matrix with NaN and a floating-point flag, and WebAssembly has no such flags."""
    numpy = sys.modules["numpy"]

    def checked(function: Any) -> Any:
        def call(*operands: Any, **options: object) -> object:
            result = function(*operands, **options)
            first = result[0] if isinstance(result, tuple) else result
            has_failed = numpy.isnan(first).any() and all(numpy.isfinite(operand).all() for operand in operands)
            if has_failed and numpy.geterr()["invalid"] == "call":
                numpy.geterrcall()("invalid value", 0)
            return result

        return call

    members = vars(module._umath_linalg)
    fallible = [name for name in members if name.startswith(("inv", "solve", "cholesky", "eig", "svd", "lstsq"))]
    module._umath_linalg = SimpleNamespace(members | {name: checked(members[name]) for name in fallible})


def patch_random(module: Any) -> None:
    """`len` fails for a range of more than 2 ** 31 numbers, such as all ten-digit ids."""
    original = module.Random.sample

    @wraps(original)
    def sample(generator: Any, population: Any, k: int, **options: object) -> object:
        if type(population) is not range or not population[sys.maxsize :] or options or not 0 <= k <= sys.maxsize:
            return original(generator, population, k, **options)
        chosen: dict[int, None] = {}
        while len(chosen) < k:
            chosen[generator.randrange(population.start, population.stop, population.step)] = None
        return list(chosen)

    module.Random.sample = sample
    module.sample = module._inst.sample


def patch_tqdm(module: Any) -> None:
    module.tqdm.monitor_interval = 0


def patch_ipython(module: Any) -> None:
    module.display = vars(builtins)["display"]


def patch_hashlib(module: Any) -> None:
    def derive(password: bytes, salt: bytes, length: int, **parameters: object) -> bytes:
        if length < 1:
            raise ValueError("the key's length must be greater than 0")
        request = {"password": memoryview(password).hex(), "salt": memoryview(salt).hex(), "length": length, **parameters}
        try:
            return bytes.fromhex(derive_key(json.dumps(request)))
        except JsException as error:
            raise ValueError(str(error)) from None

    def pbkdf2_hmac(hash_name: str, password: bytes, salt: bytes, iterations: int, dklen: int | None = None) -> bytes:
        digest = module.new(hash_name)
        length = digest.digest_size if dklen is None else dklen
        return derive(password, salt, length, digest=digest.name.replace("_", "-"), iterations=iterations)

    def scrypt(password: bytes, *, salt: bytes, n: int, r: int, p: int, maxmem: int = 0, dklen: int = 64) -> bytes:
        # Node.js would replace a zero or None by its default.
        n, r, p, maxmem = map(operator.index, (n, r, p, maxmem))
        if 0 in (n, r, p):
            raise ValueError("n, r and p must be greater than 0")
        return derive(password, salt, dklen, N=n, r=r, p=p, maxmem=maxmem or 32 << 20)

    vars(module).update(pbkdf2_hmac=pbkdf2_hmac, scrypt=scrypt)


def connect_pyarrow(_module: object) -> None:
    """pandas looks for pyarrow only when it is imported, which the template has done. This repeats that part of its import."""
    compat = sys.modules.get("pandas.compat.pyarrow")
    if getattr(compat, "HAS_PYARROW", True) or compat is None:
        return
    flags = {name: value for name, value in vars(reload(compat)).items() if name.startswith(("HAS_PYARROW", "pa_version_"))}
    pandas = sys.modules["pandas"]
    # New string columns must keep the type of the existing ones.
    if pandas.get_option("mode.string_storage") == "auto":
        pandas.set_option("mode.string_storage", "python")
    modules = [module for name, module in sys.modules.items() if name.startswith("pandas.") and flags.keys() & vars(module).keys()]
    for module in modules:
        vars(module).update({name: flags[name] for name in flags.keys() & vars(module).keys()})
    for module in modules:
        if "\nif HAS_PYARROW:" in (source := inspect.getsource(module)):
            skipped = [node for node in ast.parse(source).body if isinstance(node, ast.If) and ast.unparse(node.test) == "HAS_PYARROW"]
            exec(compile(ast.Module([*skipped]), str(module.__file__), "exec"), vars(module))
