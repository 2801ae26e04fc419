"""Generates programs with large integers, and evaluates them. Both sides of test_integers.py execute this file."""

import random
import sys
import warnings

# Each creates six integers. L is a list, N a large number and K a small one.
SOURCES = """
np.array(L); np.asarray(tuple(L)); np.array(L, dtype=int); np.array(L, "int"); np.array(L, np.int_); np.array(L, np.dtype(int))
np.arange(N, N + 6); np.arange(6) * N; np.arange(0, 6 * N, N); np.full(6, N); np.zeros(6, int) + N; np.ones(6, dtype=int) * N
np.array(L, float).astype(int); np.array(L).astype(str).astype(int); np.linspace(0, 5 * N, 6, dtype=int); np.fromiter(L, int)
np.random.randint(N, 9 * N, 6); np.random.RandomState(K).randint(N, size=6); np.random.default_rng(K).integers(N, size=6)
np.random.choice(L, 6); np.random.permutation(L); np.random.default_rng(K).permutation(6) * N; np.random.poisson(K, 6) * N
np.concatenate([L[:2], L[2:]]); np.tile(L[:3], 2); np.repeat(L[:2], 3); np.sort(L); np.cumsum(L); np.square(L); np.r_[N, L[1:]]
np.where(np.array(L) > N, N, K); (np.array(L) > N) * N; np.argsort(L, stable=True) * N; np.bincount([0, 5, 5]) * N
np.loadtxt(list(map(str, L)), dtype=int); np.fromstring(" ".join(map(str, L)), int, sep=" "); np.eye(6, dtype=int)[0] * N
np.vectorize(lambda x: x * N)(range(6)); np.multiply(L, K); np.power(K, range(6, 12)); np.outer(L[:2], L[:3]).ravel()
np.frombuffer(np.array(L).tobytes(), int); np.array([(x,) for x in L], [("v", int)])["v"]; np.ma.array(L).filled(); np.mgrid[0:6] * N
pd.Series(L).values; pd.Series(L, dtype=float).astype(int).to_numpy(); pd.DataFrame({"x": L}).to_numpy(int)[:, 0]
((pd.Series(L) > N).cumsum() * N).values; ((pd.Series(L) > N) * N).values; pd.factorize(pd.Series(L))[0] * N
pd.Series(L).argsort(kind="stable").values * N; pd.date_range("2020", periods=6).year.values * N; np.array(L).astype("int32")
np.array(L).astype("uint32"); np.array(L).astype("uint8"); np.array(L).astype("int16"); library.array(L); library.arange(6) * N
"""
# Each maps the arrays a and b to another array of six.
STEPS = """
a + b; a - b; a * b; a * N; N - a; a**2; a << K; a >> K; -a; abs(a); a // K; a % N; a ^ b; ~a; a.cumsum(); np.cumprod(a % 1000)
np.maximum(a, b); np.where(a > b, a, N); np.diff(a, prepend=N); np.add.accumulate(a); np.lcm(a % 99991, b % 99989); a[::-1]
a[b % 6]; np.repeat(a, b % 2 + 1)[:6]; np.choose(b % 2, [a, b]); np.add.reduceat(a, np.arange(6)); np.convolve(a, b, "same")
a.astype(int); np.array([x * y for x, y in zip(a, b)]); np.array(a.tolist()); a * a.sum(); a * a.argmax(); np.polyval([K, 1, N], a)
pd.Series(a).cumsum().values; (pd.Series(a) * pd.Series(b)).values; pd.Series(a).groupby(b % 2).transform("sum").values
pd.Series(a).apply(lambda x: x // 7 * K).values; pd.Series(a).astype(int).values; np.einsum("i,i->i", a, b); np.append(a[1:], N)
"""
RESULTS = """
a; a.sum(); a.sum() ** 2; a.prod(); sum(a); np.nansum(a); a @ b; np.dot(a, L); np.vdot(a, b); np.ptp(a); 100 * a[0] // K; a[0] * b[1]
a[0] + a[1] - b[2]; a.max() ** 2; a[0] << K; ((a - b) ** 2).sum(); np.outer(a, b).trace(); np.cross(a[:3], b[:3]); np.kron(a, b)
np.linalg.matrix_power(a[:4].reshape(2, 2), 2); a.reshape(2, 3).sum(axis=0); (a > b).sum() * N; np.count_nonzero(a) * N
np.unique(a, return_counts=True)[1] * N; np.lcm.reduce(a % 997); pd.Series(a).sum() * K; pd.DataFrame({"a": a, "b": b}).prod(axis=1)
pd.DataFrame({"k": b % 2, "v": a}).pivot_table(index="k", values="v", aggfunc="sum"); pd.Series(a).dot(b); np.tensordot(a, b, 1)
"""


def generate(seed):
    rng = random.Random(seed)

    def number():
        return rng.randrange(1, 10) * 10 ** rng.choice([2, 4, 5, 6, 7, 8, 8, 9]) + rng.randrange(100)

    def line(prefix, choices):
        expression = rng.choice(choices.strip().replace("\n", "; ").split("; "))
        values = [number() * rng.choice([1, 1, 1, -1]) for _ in range(6)]
        return f"L, N, K = {values}, {number()}, {rng.randrange(2, 20)}\n{prefix} integers({expression})"

    lines = [f"np.random.seed({seed})", line("a =", SOURCES), line("b =", SOURCES)]
    lines += [line(rng.choice(["a =", "a =", "b =", "a = a.copy(); a +=", "a = a.copy(); a[:] ="]), STEPS) for _ in range(rng.randrange(3))]
    return "\n".join([*lines, line("result =", RESULTS)])


def integers(value):
    """Mixing uint64 and int64 gives floats, whose rounding and out-of-range conversions differ between native machines too."""
    if sys.modules["numpy"].asarray(value).dtype.kind == "f":
        raise TypeError("the program has left the integers")
    return value


def evaluate(programs):
    """Returns each result as text, or the error's name after an exclamation mark. `library` is NumPy as libraries see it."""
    warnings.simplefilter("ignore")
    outcomes = []
    for program in programs:
        namespace = {"__name__": "__main__", "integers": integers}
        try:
            exec(f"import sys, numpy as np, pandas as pd; library = sys.modules['numpy']\n{program}", namespace)
            outcomes.append(str(namespace["np"].asarray(namespace["result"]).tolist()))
        except Exception as error:
            outcomes.append(f"!{type(error).__name__}")
    return outcomes
