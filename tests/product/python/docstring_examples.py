"""Collects and evaluates the examples in docstrings. Both sides of test_docstrings.py execute this file."""

import contextlib
import doctest
import io
import re
import warnings

import numpy as np
import pandas as pd

# These depend on the machine, the time or uninitialized memory, or take long.
EXCLUDED = re.compile(r"empty|plt\.|\.plot|timeit|default_rng\(\)|now\(|today|ctypes|memory_usage|show_|get_include|clipboard|SKIP")
SAMPLE_SIZE = 20


def collect():
    """Maps each documented name to its statements."""
    examples = {}
    for owner in np, np.ndarray, np.ufunc, np.linalg, np.ma, np.random, np.polynomial.polynomial, pd, pd.DataFrame, pd.Series, pd.Index:
        for name in dir(owner):
            with contextlib.suppress(ValueError, TypeError):
                found = [example.source for example in doctest.DocTestParser().get_examples(getattr(owner, name, None).__doc__ or "")]
                if found and not name.startswith("_") and not EXCLUDED.search("".join(found)) and found not in examples.values():
                    examples[f"{owner.__name__}.{name}"] = found
    return examples


def summarize(value):
    """Keeps numbers and texts, without the widths of their types."""
    if isinstance(value, pd.DataFrame | pd.Series | pd.Index | np.ndarray | np.generic):
        return summarize(np.ma.asarray(value).ravel()[:SAMPLE_SIZE].tolist())
    if isinstance(value, list | tuple):
        return " ".join(map(summarize, value[:SAMPLE_SIZE]))
    if isinstance(value, float):
        return f"{round(value, 8) + 0:.5g}"
    return ascii(value) if isinstance(value, int | str) else "other"


def evaluate(statements):
    np.random.seed(0)
    namespace = {"__name__": "__main__", "np": np, "pd": pd, "_": None}
    outcomes = []
    with warnings.catch_warnings(action="ignore"), contextlib.redirect_stdout(io.StringIO()), np.errstate(), np.printoptions():
        for statement in statements:
            try:
                try:
                    code = compile(statement, "<example>", "eval")
                except SyntaxError:
                    code = compile(statement, "<example>", "exec")
                outcomes.append(summarize(eval(code, namespace)))
            except Exception as error:
                outcomes.append(f"!{type(error).__name__}")
    return outcomes
