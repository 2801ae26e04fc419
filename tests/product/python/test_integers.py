"""An integer result equals native NumPy's, or the run raises an error."""

import json
import sys
from collections import Counter
from pathlib import Path

from . import integer_programs
from .fixtures import IS_SOAK, SEED, PythonTest
from .references import native_programs, output_of

EVALUATOR = Path(integer_programs.__file__).read_text()
BATCH_SIZE = 2000
EXACT = r"""
np.array([50_000, 60_000]).sum() ** 2
100 * (s := np.array([30_000_000, 10_000_000]))[0] / s.sum()
sum(np.array([1_500_000_000, 1_400_000_000]))
((np.array([250_000, 400_000]) - np.array([310_000, 330_000])) ** 2).mean()
pd.DataFrame({"a": np.random.randint(9, size=2), "b": np.ones(2, bool) * 1}).select_dtypes(["int64", "float64"]).columns
np.random.seed(1) or repr(np.random.randint(10**9, 10**10))
np.repeat(["a", "b"], pd.Series([1.0, 2.0]).astype(int).values)
pd.merge_asof(pd.DataFrame({"k": np.arange(3)}), pd.DataFrame({"k": [1.0], "v": [2]}).astype(int), on="k")
[pd.Series([1.0]).astype(int).dtype == int, np.arange(1).dtype != "int", np.issubdtype(np.arange(1).dtype, int)]
pd.read_csv(__import__("io").StringIO("a\n3000000000"), dtype={"a": int}).a[0]
[kind([3e9]).to_numpy(dtype=int).item() for kind in (pd.Series, pd.DataFrame, pd.Index, pd.array)]
[np.array([value]).astype(int)[0] for value in (3e9, "3000000000", np.datetime64(3 * 10**9, "s"))]
[np.einsum("ij,jk", [[3]], [[10**9]])[0, 0], np.power(2, 40), np.iinfo(int).max, np.int_(2**40), np.float64(3e9).astype(int)]
np.einsum("ii->i", square := np.eye(2, dtype=int)).base is square
np.asarray(small := np.zeros(2, "int32")) is small
repr([np.arange(2), np.zeros(1, "int32"), np.array([np.int32(1)]), np.ones(1, "uint8").sum(), np.frexp([2.0])[1]])
[np.full(2, 2**30, "uint32") * 8, np.full(2, 2**31).astype(np.int32), pd.to_numeric(np.array([1, 2**40]), downcast="integer")]
[isinstance(np.add, np.ufunc), isinstance(np.dtype("f8"), np.dtype), np.sum in {library.sum}, np.sum.__name__ == "sum"]
(pickle := __import__("pickle")).loads(pickle.dumps([np.sum, np.add]))[0]([1, 2])
np.searchsorted(a := np.array([3, 1, 2]), 2, sorter=a.argsort()) + np.random.binomial(a, 1) + (a.put(a[1:], 0) or a)
[*((types := pd.DataFrame({"v": [1]}).dtypes) == int), *(types != "int"), *types.eq(int), pd.api.types.is_dtype_equal(types.v, int)]
[c.dtype.name for s in [pd.Series([3, 1])] for c in (pd.cut(s, 2, labels=False), pd.factorize(s)[0], s.factorize()[0], s.argsort())]
[np.random.randint(1, 5, 2, dtype="l").dtype.name, *(np.zeros(1, code).dtype.name for code in "lnpLNP")]
[c.dtype.name for i in [pd.Index([3, 1])] for c in (i.get_indexer([1]), i.get_indexer_for([1]), *i.get_indexer_non_unique([1, 2]))]
[pd.MultiIndex.from_tuples([(1, 2)]).get_locs([1]).dtype.name, pd.date_range("2020", periods=2).indexer_at_time("0:00").dtype.name]
[(s := pd.Series([2 * 10**9] * 2, dtype="Int32")).sum(), s.cumsum()[1], s.cummax()[1], s.max()]
__import__("random").Random(1).sample(range(10**9, 10**10, 3), 3)
[np.ones(2).view(int), (np.matrix([[10**5, 1]]) * 10**5).A1, np.multiply.outer([10**5], [10**5, 1])[0]]
"""
# `a` has 32-bit integers of about 2 ** 30 here, and `wide` has one that does not fit.
OVERFLOWS = """
a + a; -a - a - a; a * a.T; a**2; a**3; a << 4; a @ a; np.stack([a, a]) @ a; a.dot(a); np.convolve(a[0], a[1]); np.add(a, a, out=a)
np.vecdot(a, a); np.matvec(a, a[2]); np.vecmat(a[0], a); np.lcm(a, 7); np.add.at(a[0], [0, 0], a[1, 0]); np.einsum("ij,jk", a, a)
np.einsum("ij,jk", a, a, out=a.copy()); library.sum(a); library.cumsum(a); library.cumprod(a, axis=1); np.lcm.reduce(a[0] % 9 + 2000)
-(a[:1, 0] * -2); abs(a[:1, 0] * -2); a[:1, 0] * -2 // -1; a[0, 0] * 2; 2 * a[0, 0]; sum(a[0]); a[0, 0] ** 2; 1 << a[0, 0] % 33 + 39
np.tile(a, 999) * 2; a[0].__iadd__(wide); a.__setitem__(0, wide); wide.astype(a.dtype); library.array(wide * 1.0, int)
library.where(a, 2**40, 0); library.arange(0, 2**32, 2**29, dtype=int); pd.Series(a[0]) * 2; np.repeat(a[0], wide); np.vdot(a, a)
np.random.geometric(1e-15, 9); np.random.default_rng().choice(3 * 10**9, 3, replace=False); pd.Series(np.append(a, -a)).diff()
"""


class Integers(PythonTest):
    def evaluate(self, programs):
        return self.alice.result(f"{EVALUATOR}\nevaluate(input)", input=programs)

    def evaluate_natively(self, programs):
        code = f"{EVALUATOR}\nimport json, sys; print(json.dumps(evaluate(json.load(sys.stdin))))"
        return json.loads(output_of(native_programs() / "python", "-c", code, input=json.dumps(programs)))

    def test_generated_programs_never_differ_silently(self):
        counts, differences = Counter(), []
        for batch in range(SEED, SEED + (10 if IS_SOAK else 1)):
            programs = list(map(integer_programs.generate, range(batch * BATCH_SIZE, (batch + 1) * BATCH_SIZE)))
            for program, ours, native in zip(programs, self.evaluate(programs), self.evaluate_natively(programs), strict=True):
                if ours.startswith("!"):
                    counts["raise on both sides" if native.startswith("!") else "raise"] += 1
                elif ours == native:
                    counts["agree"] += 1
                else:
                    differences.append(f"{program}\nours:   {ours}\nnative: {native}")
        print(f"seed {SEED}: {dict(counts)}, and {len(differences)} differ", file=sys.stderr)
        self.assertEqual(len(differences), 0, "\n\n".join(differences[:10]))
        self.assertLess(counts["raise"], counts["agree"] / 4)

    def test_ordinary_code_agrees(self):
        programs = [f"result = {line}" for line in EXACT.strip().splitlines()]
        for program, ours, native in zip(programs, self.evaluate(programs), self.evaluate_natively(programs), strict=True):
            with self.subTest(program):
                self.assertEqual((ours, native.startswith("!")), (native, False))

    def test_an_overflow_of_32_bits_raises(self):
        expressions = OVERFLOWS.strip().replace("\n", "; ").split("; ")
        setup = "a = library.arange(2**30, 2**30 + 9).reshape(3, 3); wide = np.array([0, 1, 2**32])"
        outcomes = self.evaluate([f"{setup}\nresult = {expression}" for expression in expressions])
        self.assertEqual({code: outcome for code, outcome in zip(expressions, outcomes, strict=True) if outcome != "!OverflowError"}, {})

    def test_error_modes_that_cannot_work_are_refused(self):
        for call in "np.errstate(divide='raise')", "np.seterr('raise')", "from numpy import seterr; seterr(over='call')":
            self.assertEqual(self.alice.error(f"import numpy as np\n{call}")["name"], "NotImplementedError", call)
        code = """import numpy as np
old = np.seterr(all='ignore')
with np.errstate(divide='ignore'): inverse = np.linalg.inv([[2.0]])
np.seterr(**old)
[inverse.item(), np.geterr() == old, isinstance(np.errstate(), np.errstate), np.errstate(over='warn')(abs)(-1)]"""
        self.assertEqual(self.alice.result(code), [0.5, True, True, 1])

    def test_an_overflow_raises_where_numpy_expects_no_error(self):
        for statement in "a[wide]", "a[wide] = 1", "a.take(wide)", "a[None][0, wide]", "a[:2] = wide.astype('m8[s]')":
            error = self.alice.error(f"import numpy as np; a = np.zeros(9, 'int32'); wide = np.array([0, 2**32])\n{statement}")
            self.assertRegex(error["stack"], "IndexError|OverflowError", statement)

    def test_sparse_matrices_from_lists_have_64_bits(self):
        code = """from scipy.sparse import coo_matrix, csr_array, lil_array
values = [50_000, 60_000]
filled = lil_array((1, 2), dtype=int)
filled[0] = values
[(m @ m.T).toarray().item() for m in (csr_array([values]), coo_matrix((values, ([0, 0], [0, 1]))), filled)]"""
        self.assertEqual(self.alice.result(code), [6_100_000_000] * 3)

    def test_encoders_take_int_for_64_bits(self):
        code = """
import sklearn.base, sklearn.feature_extraction as extraction, sklearn.preprocessing as preprocessing
encoders = (extraction.DictVectorizer(dtype=int), [{"a": 2**40}]), (preprocessing.OneHotEncoder(dtype=int), [["a"]])
[int(sklearn.base.clone(encoder).fit_transform(data).toarray()[0, 0] * 2**20) for encoder, data in encoders] == [2**60, 2**20]
"""
        self.assertIs(self.alice.result(code), True)

    def test_distributions_take_integer_parameters(self):
        code = "from scipy import stats; stats.beta(30, 970).mean(), stats.randint(0, 50_001).mean(), stats.binom.rvs([5], 1, size=1)[0]"
        self.assertEqual(self.alice.result(code), [0.03, 25_000, 5])

    def test_an_unchecked_version_is_refused(self):
        error = self.alice.error("import importlib, numpy.version; numpy.version.__version__ = '2.6.0'; importlib.reload(numpy)")
        self.assertIn("NumPy 2.6.0 could return wrong integers", error["message"])
