"""Diffs compare whole Python values, run 0 keeps Python, and errors name the working directory that has a file."""

from . import fixtures

SETUP = """
import array, collections, dataclasses, datetime, decimal, enum, functools, io, itertools, pathlib, random, re, sqlite3, threading
import numpy as np, pandas as pd
from random import randint
with open("counter.py", "w") as file:
    file.write("n = 0\\ndef step():\\n    global n\\n    n += 1")
import counter
class Slots:
    __slots__ = ("x",)
    def __repr__(self): return "same"
class Hiding(list):
    def __repr__(self): return "same"
    def __getstate__(self): return None
@dataclasses.dataclass
class Point:
    x: int = dataclasses.field(default=0, repr=False)
class Colour(enum.Enum):
    RED = 1
def make_counter():
    n = 0
    def count():
        nonlocal n
        n += 1
    return count
def nest(depth):
    top = [1]
    for _ in range(depth): top = [top]
    return top
def innermost(top):
    while type(top[0]) is list: top = top[0]
    return top
def frame():
    n = np.arange(1000)
    return pd.DataFrame({
        "x": n, "s": n.astype(str), "c": pd.Categorical(n % 3), "t": pd.to_datetime(n, unit="D", utc=True), "m": pd.array(n, "Int64"),
    })
unchanged = [frame().set_index("t"), frame().set_index(["c", "x"]), Point(), Colour.RED]
unchanged += [pathlib.Path("a"), re.match("a", "a"), np.float32(1)]
lock, database = threading.Lock(), sqlite3.connect(":memory:")
"""
# The first value of each variable, and a change that its printed form does not show.
CHANGES = {
    "df": ("pd.DataFrame({'x': range(1000)})", "df.loc[100:900, 'x'] = 0"),
    "strings": ("frame()", "strings.loc[500, 's'] = 'other'"),
    "categories": ("frame()", "categories.loc[500, 'c'] = 0"),
    "times": ("frame()", "times.loc[500, 't'] += pd.Timedelta('1s')"),
    "missing": ("frame()", "missing.loc[500, 'm'] = pd.NA"),
    "labels": ("frame()", "labels.rename(index={500: 5000}, inplace=True)"),
    "series": ("pd.Series(np.ones(9))", "series[4] += 1e-12"),
    "weights": ("np.zeros(5000)", "weights[10:4990] = 1"),
    "strided": ("np.zeros((200, 200)).T[::2]", "strided[50, 50] = 1"),
    "masked": ("np.ma.zeros(5000)", "masked[2500] = np.ma.masked"),
    "objects": ("np.array([[] for _ in range(5000)] + [None], object)", "objects[2500].append(1)"),
    "generator": ("np.random.default_rng(1)", "generator.random()"),
    "seeded": ("random.Random(1)", "seeded.random()"),
    "text": ("'a' * 100_000", "text = 'a' * 50_000 + 'b' + 'a' * 49_999"),
    "data": ("bytearray(100_000)", "data[50_000] = 1"),
    "numbers": ("array.array('i', range(50_000))", "numbers[25_000] = 0"),
    "rows": ("[{'i': i} for i in range(3000)]", "rows[2500]['i'] = 0"),
    "table": ("dict.fromkeys(range(50_000))", "table[40_000] = 1"),
    "members": ("set(range(50_000))", "members.remove(49_999); members.add(50_000)"),
    "queue": ("collections.deque(range(5000))", "queue[4000] = 0"),
    "counts": ("collections.defaultdict(int, dict.fromkeys(range(5000), 1))", "counts[4000] = 2"),
    "deep": ("nest(5000)", "innermost(deep)[0] = 2"),
    "slots": ("Slots()", "slots.x = 1"),
    "hiding": ("Hiding([1])", "hiding.note = 1"),
    "Settings": ("type('Settings', (), {'rate': 1})", "Settings.rate = 2"),
    "count": ("make_counter()", "count()"),
    "squares": ("(i * i for i in range(9))", "next(squares)"),
    "iterator": ("iter([1, 2])", "next(iterator)"),
    "stream": ("io.StringIO()", "stream.write('a')"),
    "partial": ("functools.partial(print, Slots())", "partial.args[0].x = 1"),
    "cached": ("functools.cache(lambda x: x)", "cached(1)"),
    "counter": ("counter", "counter.step()"),
    "__version__": ("1", "__version__ = 2"),
}
READS = """
for value in (df, strings, *unchanged[:2]):
    repr(value), value.describe(include="all"), value.values, value.index.is_unique, value.sort_index(), [value[name] for name in value]
strings.c.cat.codes, strings.t.dt.year, unchanged[0].index.year, unchanged[0].loc["1971"], unchanged[1].loc[1], str(unchanged[4])
rows = [dict(row) for row in rows]
members = set(sorted(members, reverse=True))
randint(1, 9), Point(), Slots(), dataclasses.asdict(unchanged[2])
del value
"""


class Diffs(fixtures.PythonTest):
    def diff_of(self, code: str) -> dict:
        self.alice.result(f"{code}\nNone", session=self.session)
        return self.alice.call(f"/api/sessions/{self.session}/diff")

    def test_values_are_compared_whole_or_named(self) -> None:
        self.alice.result(SETUP + "\n".join(f"{name} = {value}" for name, (value, _) in CHANGES.items()), session=self.session)
        diff = self.diff_of("\n".join(change for _, change in CHANGES.values()))
        self.assertEqual([variable["name"] for variable in diff["differences"]], sorted(CHANGES))
        self.assertEqual(diff["partly_compared"], ["database", "lock"])
        self.assertEqual(self.diff_of(READS)["differences"], [])

    def test_a_huge_value_is_named_and_the_others_are_compared(self) -> None:
        code = "import numpy as np; huge = np.broadcast_to(1.0, (10**4, 2 * 10**4)); small = np.zeros(5000)"
        self.alice.result(code, session=self.session)
        diff = self.diff_of("small[2500] = 1")
        self.assertEqual(([variable["name"] for variable in diff["differences"]], diff["partly_compared"]), (["small"], ["huge"]))

    def test_run_0_has_python_and_no_variables(self) -> None:
        self.alice.result("first = 1", session=self.session)
        path = f"/api/sessions/{self.session}"
        start = self.alice.call(f"{path}/log")["commits"][0]["parent"]
        self.assertEqual(self.alice.call("/api/sessions", {"name": fixtures.unique(), "from": self.session, "commit": 0})["heap"], start)
        self.assertEqual(self.alice.call(f"{path}/reset", {"commit": 0})["heap"], start)
        reply = self.alice.run("'first' in globals()", session=self.session)
        self.assertEqual((reply["result"], reply.get("warnings")), (False, None))

    def test_errors_name_the_working_directory_that_has_the_file(self) -> None:
        def reply(language: str, code: str) -> str:
            answer = self.alice.run(code, language=language, session=self.session)
            return str((answer.get("error"), answer.get("warnings")))

        self.alice.result("open('top.txt', 'w').close()", session=self.session)
        reply("bash", "mkdir -p app/src && cd app && touch a.txt helper.py lib.js")
        for language, code in [
            ("python", "open('a.txt')"),
            ("python", "open('src/new.txt', 'w')"),
            ("python", "import helper"),
            ("python", "import numpy; numpy.loadtxt('a.txt')"),
            ("javascript", "require('fs').readFileSync('a.txt')"),
            ("javascript", "await require('fs/promises').readFile(require('path').resolve('a.txt'))"),
            ("javascript", "require('./lib')"),
            ("javascript", "await import('./lib.js')"),
        ]:
            self.assertIn("shell has its own working directory, /workspace/app,", reply(language, code), code)
        self.assertNotIn("working directory", reply("python", "open('nowhere.txt')"))
        self.assertIn("/workspace/top.txt", reply("bash", "cat top.txt"))
        reply("python", "import os; os.mkdir('out'); os.chdir('out'); open('b.txt', 'w').close()")
        self.assertIn("Python has its own working directory, /workspace/out,", reply("bash", "cat b.txt"))
        self.assertIn("Python has its own working directory", reply("javascript", "require('fs').statSync('b.txt')"))
