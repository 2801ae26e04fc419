"""Generates Python programs whose runs change and read many kinds of state. The replies depend only on the seed."""

SETUP = """
import array, asyncio, collections, contextvars, dataclasses, decimal, fractions, functools, gc, hashlib, heapq, io
import itertools, json, os, pickle, random, re, sqlite3, weakref, zlib

rng = random.Random(input)
numbers, table, queue, members = [1], {}, [], set()
recent = collections.deque(maxlen=7)
buffer = bytearray(b"0123456789" * 100)
view = memoryview(buffer)
floats = array.array("d")
big, ratio = 3, fractions.Fraction(1, 3)
digest, compressor, compressed = hashlib.sha256(), zlib.compressobj(), b""
text = io.StringIO()
left, right = itertools.tee(itertools.count(input))
matches = re.finditer(r"\\d+", " ".join(map(str, range(500))))
journal = open("journal.txt", "w+")
memory_db, file_db = sqlite3.connect(":memory:"), sqlite3.connect("data.db")
for db in memory_db, file_db:
    db.execute("create table t(k integer, v text)")
cursor = memory_db.execute("with recursive c(n) as (select 1 union all select n + 1 from c) select n * n from c")
variable, context = contextvars.ContextVar("variable", default=0), contextvars.Context()
live, owners, blocks, errors, closures = weakref.WeakValueDictionary(), {}, [], [], []

@dataclasses.dataclass
class Item:
    value: int
    link: object = None
    def score(self):
        return self.value

item = Item(1)

def accumulate():
    total = 0
    while True:
        try:
            total += yield total
        except ValueError:
            total = -total

def delegate(depth):
    yield from delegate(depth - 1) if depth else accumulate()

async def tick():
    for n in itertools.count():
        await asyncio.sleep(0)
        yield n * len(numbers)

def counter(n):
    def step():
        nonlocal n
        n += 1
        return n
    return step

@functools.cache
def paths(n):
    return 1 if n < 2 else paths(n - 1) + paths(n - 2)

totals, ticks = delegate(4), tick()
next(totals)
"""

# {n} is from 1 to 999, {k} from 0 to 7, and {word} a string literal. Each statement appends what it observes to `seen`.
STATEMENTS = (
    "numbers += rng.sample(range(10_000), {n}); rng.shuffle(numbers); seen.append(numbers[:3])",
    "numbers.sort(key=lambda x: x % {n}); del numbers[1::2]; seen.append(sum(numbers))",
    "table[{word}] = [{n}, rng.random()]; seen.append(list(table))",
    "seen.append(table.pop({word}, None))",
    "members ^= set({word}); seen.append(sorted(members))",
    "heapq.heappush(queue, {n}); seen.append(heapq.heappushpop(queue, rng.randrange(999)))",
    "recent.append({word}); recent.rotate({k}); seen.append(list(recent))",
    "view[{n}] = {k}; seen.append(zlib.crc32(buffer))",
    "floats.extend(rng.gauss() for _ in range({n})); seen.append(sum(floats).hex())",
    "big = (big ** 3 + {n}) % 7 ** 900; ratio += fractions.Fraction({k}, {n}); seen.append([str(big)[-30:], str(ratio)])",
    "seen.append(str(decimal.Decimal({n}).sqrt())); decimal.getcontext().prec = 10 + {k}",
    "digest.update({word}.encode()); seen.append(digest.hexdigest())",
    "compressed += compressor.compress(rng.randbytes({n}) * 50); seen.append(len(compressed))",
    "text.write({word}); print(text.getvalue())",
    "seen.append([list(itertools.islice(left, {k})), next(right), next(matches).span()])",
    "seen.append(journal.write({word} * {n}))",
    "journal.seek(0); seen.append(zlib.crc32(journal.read().encode()))",
    "with open('file{k}', 'ab') as file:\n    file.write(rng.randbytes({n}) * 100)\nseen.append(os.path.getsize('file{k}'))",
    "if os.path.exists('file{k}'):\n    os.replace('file{k}', 'file0')\nseen.append(sorted(os.listdir()))",
    "memory_db.executemany('insert into t values (?, ?)', [(k, {word}) for k in range({n})]); seen.append(cursor.fetchone())",
    "seen.append(file_db.execute('insert into t values (?, ?)', ({n}, {word})).lastrowid)",
    "file_db.commit() if {k} % 2 else file_db.rollback(); seen.append(file_db.execute('select * from t').fetchall())",
    "seen.append(context.run(variable.get)); context.run(variable.set, {n})",
    "owners[{k}] = live[{n}] = Item({n}); owners[{k}].link = owners[{k}]; gc.collect(); seen.append(sorted(live))",
    "blocks.append(rng.randbytes(4096) * {n}); del blocks[:-2]; seen.append([zlib.crc32(block) for block in blocks])",
    "item = pickle.loads(pickle.dumps(Item({n}, item))); seen.append(repr(item))",
    "seen.append(item.score()); Item.score = lambda self: self.value * {n}",
    "closures.append(counter({n})); seen.append([step() for step in closures])",
    "seen.append(totals.send({n}))",
    "seen.append(totals.throw(ValueError()))",
    "seen.append(await anext(ticks))",
    "seen.append(await asyncio.gather(anext(ticks), asyncio.sleep(0.001, {n})))",
    "seen.append([str(paths({n} // 3)), list(paths.cache_info())])",
    "try:\n    int({word})\nexcept ValueError as error:\n    errors.append(error)\nseen.append(list(map(str, errors)))",
    "with open('module{n}.py', 'w') as file:\n    file.write('value = {n}')\nimport module{n}\nseen.append(module{n}.value)",
    "import textwrap; seen.append(textwrap.wrap({word} * 9, 5 + {k}))",
    "seen.append(sum(x * x % {n} for x in range(20_000)))",
)
FAILURES = {"KeyError": "table[None]", "ZeroDivisionError": "sorted(numbers, key=lambda x: x / 0)", "SyntaxError": "def broken(:"}
WORDS = ("alpha", "naïve café", "東京", "🐍 snake", "line\nbreak", "'quoted\"")

SUMMARY = """
journal.seek(0)
gc.collect()
files = {name: zlib.crc32(open(name, "rb").read()) for name in sorted(os.listdir()) if name.startswith("file")}
rows = [db.execute("select count(*), sum(k), max(v) from t").fetchone() for db in (memory_db, file_db)]
state = [numbers, table, queue, sorted(members), recent, buffer, floats, big, ratio, digest.digest(), text.getvalue(), journal.read(),
         compressed + compressor.copy().flush(), item, item.score(), errors, sorted(live), list(map(zlib.crc32, blocks))]
[[zlib.crc32(repr(part).encode()) for part in state], files, rows, rng.random(), totals.send(1), await anext(ticks), next(left),
 next(right), next(matches)[0], cursor.fetchone(), context.run(variable.get), [step() for step in closures], list(paths.cache_info())]
"""


def random_run(rng):
    """Returns code, and the name of the error that it must raise, if any."""
    statements = rng.choices(STATEMENTS, k=rng.randint(2, 7))
    lines = [statement.format(n=rng.randint(1, 999), k=rng.randrange(8), word=repr(rng.choice(WORDS))) for statement in statements]
    failure = rng.choice(list(FAILURES)) if rng.random() < 0.1 else None
    return "\n".join(["seen = []", *lines, FAILURES.get(failure, "seen")]), failure
