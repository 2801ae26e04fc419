"""Seeded matrix products. Native CPython runs this file to record them, and a session then compares its own."""

import pickle
import random
import sys

import numpy as np

SIZES = (0, 1, 2, 3, 5, 7, 17, 33, 67, 131, 257)
MULTIPLICATIONS_MAX = 1_000_000
TYPE_PAIRS = ("f8 f8", "f8 f8", "f4 f4", "f4 f4", "f4 f8", "f8 i8", "i2 f4", "? f8", ">f8 f8")
LAYOUTS = (
    lambda array: array,
    np.asfortranarray,
    lambda array: np.flip(np.flip(array).copy()),
    lambda array: np.repeat(array, 3, axis=-1)[..., 1::3],
    lambda array: np.repeat(array.T, 2, axis=0)[::2].T,
    lambda array: np.broadcast_to(array[:1], array.shape),
    lambda array: np.frombuffer(b"\0" + array.tobytes(), array.dtype, offset=1).reshape(array.shape),
)
# `a` and `b` are matrices, `u` and `v` vectors, `s` is square, and `many` is a stack of matrices like `b`.
EXPRESSIONS = """
a @ b; np.matmul(a, b); np.dot(a, b); a.dot(b); np.dot(a=a, b=b); a.T @ a; b.dot(b.T); np.linalg.multi_dot([a, b, b.T])
a @ v; v @ b; u @ v; a.dot(v); np.dot(v, b); np.dot(u, v); np.dot(a, 2.5); np.dot(a.tolist(), b); np.dot(a, tuple(v.tolist()))
a @ many; np.dot(a, many); np.dot(v, many); np.dot(many.mT, b); many.mT @ many; np.tensordot(a, b, 1); np.tensordot(many, a, (1, 1))
np.tensordot(many, many, ([0, 1], [0, 1])); np.asmatrix(a) * np.asmatrix(b); np.dot(np.asmatrix(a), v); np.dot(a, np.ma.array(b))
np.matmul(a, b, out=np.empty_like(a @ b, order="F")[::-1]); np.matmul(s, s, out=s); np.matmul(s, s.T, out=s[::-1]); s.__imatmul__(s)
np.dot(s, s, out=s); s.dot(s.T, s); np.dot(s, s[0], out=s[0]); np.dot(a, b, out=(out := a @ b * 0)) is out; np.dot(a, a)
np.dot(a, b, out=(a @ b).astype("f2")); np.dot(a, b, out=(a @ b)[1:]); np.dot(a, b, out=np.tile(a @ b, 2)[:, ::2]); np.dot(a, b, [])
np.corrcoef(a); np.corrcoef(b, rowvar=False, dtype="f4"); np.cov(a)
"""


def draw(seed):
    """Returns an expression and its variables."""
    choices = random.Random(seed)
    generator = np.random.default_rng(seed)
    expressions = EXPRESSIONS.strip().replace("\n", "; ").split("; ")
    while np.prod(sizes := choices.choices(SIZES, k=3), dtype="f8") > MULTIPLICATIONS_MAX:
        pass
    rows, terms, columns = sizes
    left_type, right_type = choices.choice(TYPE_PAIRS).split()

    def array(dtype, *shape):
        values = (generator.standard_normal(shape) * 9).astype(dtype)
        if values.size and values.dtype.kind == "f" and choices.random() < 0.2:
            for special in choices.choices([np.nan, np.inf, -np.inf], k=2):
                values.flat[choices.randrange(values.size)] = special
        return choices.choice(LAYOUTS)(values)

    size = min(terms, 131)
    variables = {"a": array(left_type, rows, terms), "b": array(right_type, terms, columns), "u": array(left_type, terms)}
    variables |= {"v": array(right_type, terms), "s": array(left_type, size, size).copy(), "many": array(right_type, 2, terms, columns)}
    return expressions[seed % len(expressions)], variables


def evaluate(seed):
    """Returns what must be equal, and the values."""
    expression, variables = draw(seed)
    try:
        result = eval(expression, {"np": np, **variables})
    except (IndexError, TypeError, ValueError) as error:
        return (expression, type(error).__name__), np.zeros(0)
    values = np.asarray(result)
    return (expression, type(result).__name__, values.shape, values.dtype.kind, values.itemsize), values


def disagreement(seed, expected_form, expected):
    form, values = evaluate(seed)
    if form != expected_form:
        return f"seed {seed}: {form} instead of {expected_form}"
    if values.dtype.kind != "f":
        return None if np.array_equal(values, expected) else f"seed {seed}: {form} differs"
    # Rounding errors follow the size of the terms, and the largest result is a measure of that.
    scale = max(np.abs(expected[np.isfinite(expected)]).max(initial=0), 1 if "corr" in form[0] else 1000)
    tolerance = 200 * np.finfo(values.dtype).eps * scale
    return None if np.allclose(values, expected, rtol=0, atol=tolerance, equal_nan=True) else f"seed {seed}: {form} differs"


def disagreements(path):
    with open(path, "rb") as file:
        return [text for seed, outcome in pickle.load(file).items() if (text := disagreement(seed, *outcome))]


if sys.platform != "emscripten":
    with open(sys.argv[1], "wb") as output:
        pickle.dump({seed: evaluate(seed) for seed in range(int(sys.argv[2]), int(sys.argv[3]))}, output)
