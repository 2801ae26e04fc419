"""Python runs behave like a notebook's cells, and survive what would break an interpreter."""

import base64
import json
import random
import struct
from textwrap import dedent

from .client import Task
from .fixtures import PythonTest


class NotebookTest(PythonTest):
    def cell(self, code, **fields):
        return self.alice.run(dedent(code).strip(), session=self.session, **fields)

    def result(self, code, **fields):
        return self.alice.result(dedent(code).strip(), session=self.session, **fields)

    def error(self, code, **fields):
        return self.alice.error(dedent(code).strip(), session=self.session, **fields)

    def assert_warns(self, reply, text):
        self.assertIn(text, " ".join(reply.get("warnings", [])), reply)


class Cells(NotebookTest):
    def test_the_last_expression_is_the_result(self):
        for code, expected in [
            ("x = 2\nx + 1", 3),
            ("_ * 2", 6),
            ("'é'; x;  # hidden", None),
            ("x  # a;", 2),
            ("x = 3\r\n(x +\r\n 1)", 4),
            ("for i in range(3): i", None),
            ("# only a comment", None),
            ("%matplotlib inline\n__name__", "__main__"),
            ("import sys\nsys.exit(0)\n1", None),
        ]:
            self.assertEqual(self.result(code), expected, code)
        self.assertEqual(self.error("exit(3)")["name"], "SystemExit")

    def test_input_belongs_to_one_run(self):
        self.assertEqual(self.result("input['a']", input={"a": [1, None]}), [1, None])
        self.assertIs(self.result("input is None"), True)
        self.assertIn("cannot prompt", self.error("name = input('Name?')")["message"])
        self.result("input = 'mine'")
        self.assertEqual(self.result("input", input=1), 1)
        self.assertEqual(self.result("input"), "mine")

    def test_unfinished_lines_stay_in_their_run(self):
        reply = self.cell("import sys\nprint('é%s')\nprint('b', file=sys.stderr)\ndisplay('c')\nprint('d', end='')")
        self.assertEqual(reply["output"], "é%s\n[ERROR] b\n'c'\nd\n")
        self.assertEqual(self.cell("print('e', end=''); sys.stdout.close(); 1 / 0")["output"], "e\n")
        self.assertEqual(self.cell("print('f')")["output"], "f\n")

    def test_definitions_and_settings_outlast_their_run(self):
        self.result("import decimal, inspect, pickle\nclass Point:\n    x = 1\ndef f():\n    pass\ndecimal.getcontext().prec = 3")
        self.assertEqual(self.result("await sleep(0.001)\ndecimal.Decimal(1) / 3"), "0.333")
        self.assertIs(self.result("type(pickle.loads(pickle.dumps(Point()))) is Point"), True)
        self.assertEqual(self.result("inspect.getsource(Point) + inspect.getsource(f)"), "class Point:\n    x = 1\ndef f():\n    pass\n")

    def test_variables_are_only_those_of_the_user(self):
        self.result("class A:\n    def __repr__(self):\n        while True: pass\na = A(); a.n = [1]\ndef f(): pass")
        listed = self.alice.call(f"/api/sessions/{self.session}/variables")["variables"]
        expected = {"A": "<class '__main__.A'>", "a": "A(n=[1])", "f": "def f(): pass"}
        self.assertEqual({variable["name"]: variable["text"] for variable in listed}, expected)
        self.assertEqual(self.result("import os\nos.listdir('/workspace') + os.listdir('/tmp')"), [])
        self.assertIn("process.binding", self.error("process.binding('constants')", language="javascript")["message"])


class Asyncio(NotebookTest):
    def test_await_and_asyncio_run(self):
        self.result("import asyncio\nasync def invert(n):\n    await asyncio.sleep(0)\n    return 1 / n")
        self.assertEqual(self.result("a = await invert(1)\n[a, asyncio.run(invert(2)), await invert(4)]"), [1, 0.5, 0.25])
        self.assertIn("return 1 / n", self.error("asyncio.run(invert(0))")["stack"])
        polling = "task = asyncio.create_task(asyncio.sleep(0.01, 7))\nwhile not task.done(): await asyncio.sleep(0)\ntask.result()"
        self.assertEqual(self.result(polling), 7)

    def test_leftover_tasks_are_cancelled_in_their_run(self):
        reply = self.cell("""
            import asyncio
            async def poll():
                try:
                    while True: await asyncio.sleep(1)
                finally:
                    print("cleaned up")
            task = asyncio.create_task(poll())
            await asyncio.sleep(0)
        """)
        self.assertEqual(reply["output"], "cleaned up\n")
        self.assert_warns(reply, "asyncio tasks: poll")
        self.assertIs(self.result("task.cancelled()"), True)

    def test_only_a_failure_that_nothing_awaits_gives_a_warning(self):
        start = "import asyncio\nasync def fail(): 1 / 0\ntask = asyncio.create_task(fail())\nawait asyncio.sleep(0.01)\n"
        self.assert_warns(self.cell(start), "ZeroDivisionError")
        reply = self.cell(start + "await task")
        self.assertEqual((reply["error"]["name"], reply["output"], reply.get("warnings", [])), ("ZeroDivisionError", "", []))

    def test_a_run_that_never_settles_does_not_continue_later(self):
        error = self.error("import asyncio\nevent = asyncio.Event()\nn = 1\nawait event.wait()\nn = 2", input=5)
        self.assertEqual(error["code"], "never_settles")
        self.assertEqual(self.result("event.set()\nawait asyncio.sleep(0.01)\nn, input"), [1, None])


class Values(NotebookTest):
    IMPORTS = "import collections, dataclasses, datetime as dt, decimal, numpy as np, pandas as pd\n"

    def test_exact_conversions(self):
        cases = {
            "[np.int64(3), np.float32(1.5), np.True_, np.array(2), np.eye(2)]": [3, 1.5, True, 2, [[1, 0], [0, 1]]],
            "np.array(['2024-01-02', 'NaT'], 'M8[ns]')": ["2024-01-02T00:00:00.000000000", None],
            "np.array([(1, 'a')], [('n', 'i4'), ('s', 'U1')])": [{"n": 1, "s": "a"}],
            "[dt.date(2024, 1, 2), -dt.timedelta(seconds=90.5), decimal.Decimal('1.10')]": ["2024-01-02", "-P0DT0H1M30.5S", "1.10"],
            "{1: {'b', 'a'}, None: range(2), (1, 2): {0: 3}.values()}": {"1": ["a", "b"], "null": [0, 1], "(1, 2)": [3]},
            "[dataclasses.make_dataclass('A', ['x'])(1), collections.namedtuple('B', 'y')(2)]": [{"x": 1}, {"y": 2}],
            "pd.Series([1, None], ['a', 'b'], dtype='Int64')": {"a": 1, "b": None},
            "pd.DataFrame({'n': [0.1 + 0.2, None], 't': pd.to_datetime([None, '2024-01-02'])})": [
                {"n": 0.1 + 0.2, "t": None},
                {"n": None, "t": "2024-01-02T00:00:00"},
            ],
            "pd.DataFrame({'k': ['a', 'a'], 'n': [1, 2]}).groupby('k').sum()": [{"k": "a", "n": 3}],
        }
        reply = self.alice.run(f"{self.IMPORTS}[{', '.join(cases)}]")
        self.assertEqual((reply.get("result"), reply.get("warnings", [])), (list(cases.values()), []), reply)

    def test_every_change_has_a_warning(self):
        for code, expected, warning in [
            ("{'a': [float('nan')]}", {"a": [None]}, "result['a'][0] (nan)"),
            ("10 ** 5000", "1" + "0" * 5000, "53 bits"),
            ("{1: 'a', '1': 'b'}", [[1, "a"], ["1", "b"]], "duplicate keys"),
            ("{chr(0xd800): 'a', chr(0xd801): 'b'}", [["\ufffd", "a"], ["\ufffd", "b"]], "duplicate keys"),
            ("pd.DataFrame([[1, 2]], columns=['a', 'a'])", {"columns": ["a", "a"], "data": [[1, 2]]}, "duplicate column"),
            ("[1j]", None, "result[0] (complex)"),
            ("{'rows': (row for row in [1])}", None, "result['rows'] (generator)"),
            ("chr(0xd800)", "\ufffd", "surrogate"),
            ("a = []; a.append(a); a", None, "circular"),
        ]:
            reply = self.alice.run(self.IMPORTS + code)
            self.assertEqual(reply.get("result"), expected, code)
            self.assert_warns(reply, warning)

    def test_large_values_have_bounded_text(self):
        for code in "pd.DataFrame({'a': np.arange(10**6)})", "[[0] * 10**6] * 10**6", "'é' * 10**6", "np.zeros(10**6)":
            reply = self.alice.run(self.IMPORTS + code, result_bytes=2000)
            self.assertEqual((reply["status"], reply.get("result"), reply["result_truncated"]), ("completed", None, True), code)
            self.assertLessEqual(len(reply["result_text"].encode()), 2000)

    def test_random_json_returns_unchanged(self):
        seed = random.randrange(2**32)
        rng = random.Random(seed)

        def text():
            return "".join(rng.choices('a"\\\n\x01é😀', k=rng.randrange(5)))

        def value(depth):
            items = [value(depth - 1) for _ in range(rng.randrange(depth + 1))]
            return rng.choice([None, True, rng.randrange(1 - 2**53, 2**53), rng.random(), text(), items, {text(): item for item in items}])

        data = [value(4) for _ in range(200)]
        reply = self.alice.run("import json\njson.loads(input)", input=json.dumps(data))
        self.assertEqual((reply["result"], reply["result_text"]), (data, repr(data)), f"seed {seed}")


class Figures(NotebookTest):
    def size(self, reply):
        self.assertIn("picture", reply)
        self.assertEqual(reply["picture"]["media_type"], "image/png")
        return struct.unpack(">II", base64.b64decode(reply["picture"]["base64"])[16:24])

    def test_figures_appear_once(self):
        _, height = self.size(self.cell("import matplotlib.pyplot as plt\nfigure = plt.figure()\nplt.plot([1, 2])"))
        self.assertNotIn("picture", self.cell("1"))
        self.assertEqual(self.size(self.cell("figure"))[1], height)
        reply = self.cell("plt.plot([1, 2]); plt.show(); plt.plot([2, 1]); plt.show(); 7")
        self.assertEqual((self.size(reply)[1], reply["result"], reply["output"]), (2 * height, 7, ""))
        self.assertEqual([self.size({"picture": picture})[1] for picture in reply["pictures"]], [height, height])
        self.assertEqual(self.size(self.cell("plt.plot([1, 2]); plt.show(); plt.plot([2, 1]); 1 / 0"))[1], 2 * height)
        self.assertNotIn("picture", self.cell("1"))
        self.assertEqual(self.cell("plt.title(r'$\\no_such_symbol$'); 1 / 0")["error"]["name"], "ZeroDivisionError")

    def test_a_result_is_described_before_its_figure_is_drawn(self):
        self.assertEqual(self.cell("import matplotlib.pyplot as plt\nplt.ylabel('y')")["result_text"], "Text(0, 0.5, 'y')")

    def test_an_empty_figure_is_named(self):
        reply = self.cell("import matplotlib.pyplot as plt\nplt.figure(figsize=(2, 1));")
        self.assertEqual((reply["output"], "picture" in reply), ("<Figure size 200x100 with 0 Axes>\n", False))

    def test_image_data_inside_a_result_is_shown(self):
        setup = "from PIL import Image\npng = Image.new('L', (7, 5))._repr_png_()\n"
        for value in ["['caption', png]", "{'page': ('caption', png)}"]:
            reply = self.alice.run(setup + value)
            self.assertEqual(self.size(reply), (7, 5))
            self.assertRegex(reply["result_text"], r"'caption', <image, \d+ bytes>")
        self.assertNotIn("picture", self.alice.run(setup + "[png[:24]]"))

    def test_images_are_found_in_large_and_special_containers(self):
        self.cell("import collections, dataclasses\nfrom PIL import Image\nimage = Image.new('L', (7, 5))\npng = image._repr_png_()")
        for value in [
            "[0] * 500 + [png]",
            "{'rows': [0] * 150_000, 'chart': png}",
            "collections.OrderedDict(a=collections.deque([{png}]))",
            "collections.namedtuple('Page', 'text shot')('caption', png)",
            "dataclasses.make_dataclass('Page', ['shot'])(png)",
            "{'caption': 'text', 'image': image}",
            # A tool's image is a subclass of bytes.
            "['caption', type('Shot', (bytes,), {})(png)]",
            "{'page': ['caption', type('Shot', (bytearray,), {})(png)]}",
            "cycle = [png] * 20; cycle.append(cycle); cycle",
        ]:
            with self.subTest(value):
                self.assertEqual(self.size(self.cell(value)), (7, 5))

    def test_a_large_image_is_scaled_down(self):
        code = "import os\nfrom PIL import Image\nImage.frombytes('L', (400, 400), os.urandom(160_000))"
        self.assertEqual(self.size(self.alice.run(code)), (400, 400))
        reply = self.alice.run(code, result_bytes=150_000)
        self.assertLess(self.size(reply)[0], 400)
        self.assert_warns(reply, "scaled down")


class Errors(NotebookTest):
    def test_tracebacks_show_only_the_users_lines(self):
        self.result("def invert(n):\n    return 1 / n")
        error = self.error("""
            try:
                invert(0)
            except Exception as cause:
                raise ExceptionGroup("both", [cause, KeyError(1)]) from ValueError("why")
        """)
        self.assertEqual((error["name"], error["line"], error["column"]), ("ExceptionGroup", 4, 5))
        for text in 'File "<cell-1>", line 2, in invert', "return 1 / n", "KeyError: 1", "ValueError: why":
            self.assertIn(text, error["stack"])
        self.assertNotRegex(error["stack"], "_mcp_v8|pyodide")

    def test_a_syntax_error_runs_nothing(self):
        reply = self.cell("print(1)\n(yield)")
        self.assertEqual((reply["error"]["code"], reply["error"]["line"], reply["output"]), ("syntax_error", 2, ""))
        self.assertEqual(self.error("eval('(')")["code"], "script_error")

    def test_missing_packages_name_the_remedy(self):
        for code in "import polars.io", "import pandas\npandas.DataFrame().to_xarray()":
            self.assertRegex(self.alice.error(code)["message"], r"numpy, openpyxl.*`packages`", code)

    def test_a_timeout_names_the_line(self):
        error = self.alice.error("def spin():\n    while True: pass\nspin()", timeout_ms=1000)
        self.assertEqual((error["code"], error.get("line")), ("timeout", 2), error)
        self.assertIn("at spin (<cell-1>:2): while True: pass", error["stack"])

    def test_fatal_errors_are_never_committed(self):
        self.result("import asyncio, ctypes, js, os\nfrom pyodide.ffi import create_proxy\nn = 1\njs.crash = create_proxy(os.abort)")
        for code, language in [
            ("n = 2; os._exit(0)", "python"),
            ("n = 2; ctypes.c_int.from_address(2**32 - 16).value", "python"),
            ("n = 2; asyncio.get_event_loop().call_later(0.01, os.abort); await asyncio.sleep(5)", "python"),
            ("try { crash() } catch {}", "javascript"),
        ]:
            self.assertIn("Python", self.error(code, language=language)["message"], code)
            self.assertEqual(self.result("n"), 1, code)

    def test_deep_recursion_raises(self):
        outcomes = self.alice.result(
            dedent("""
                import ast, functools, json, pickle, re, sys
                count = functools.cache(lambda n: n and count(n - 1) + 1)
                def endless(): endless()
                def nest(wrap=lambda inner: [inner]):
                    return functools.reduce(lambda inner, _: wrap(inner), range(200_000), [])
                def outcome(code):
                    try:
                        eval(code)
                    except (RecursionError, SyntaxError, json.JSONDecodeError) as error:
                        return type(error).__name__
                outcomes = [count(900), *map(outcome, input)]
                sys.setrecursionlimit(1_000_000)
                [*outcomes, outcome("count(500_000)"), outcome("endless()")]
            """),
            input=[
                "ast.parse('1' + '+1' * 50_000)",
                "ast.parse('(' * 100_000)",
                "json.loads('[' * 100_000)",
                "json.loads('[' * 1_000_000)",
                # The repr of nested lists takes quadratic time.
                "repr(nest(slice))",
                "nest() == nest()",
                "pickle.dumps(nest())",
                "re.compile('(' * 100_000)",
            ],
        )
        self.assertEqual(outcomes, [900, None, "SyntaxError", "JSONDecodeError", *["RecursionError"] * 7])


class Packages(NotebookTest):
    def test_pandas_can_be_imported_before_numpy(self):
        code = "import sys; assert 'numpy' not in sys.modules; import pandas as pd; str(pd.factorize(pd.Series(['a']))[0].dtype)"
        self.assertEqual(self.result(code, template=""), "int64")

    def test_a_package_is_installed_on_demand_and_matches_its_record(self):
        was_installed, checks = self.result("""
            import base64, hashlib, importlib.metadata, os, site
            was_installed = "tabulate" in os.listdir(site.getsitepackages()[0])
            import tabulate
            def digest(file):
                return base64.urlsafe_b64encode(hashlib.sha256(file.read_binary()).digest()).rstrip(b"=").decode()
            was_installed, [digest(file) == file.hash.value for file in importlib.metadata.files("tabulate") if file.hash]
        """)
        self.assertEqual((was_installed, set(checks)), (False, {True}))


class Memory(NotebookTest):
    def test_a_step_that_only_reads_stores_little(self):
        self.result("import numpy as np, pandas as pd; df = pd.DataFrame(np.random.rand(10**6, 5)); total = df.sum().sum()")
        for code in "df.corr()", "df.sort_values(0).tail()", "df.describe()", "len(df[0].tolist())", "assert df.sum().sum() == total":
            self.result(code)
            [commit] = self.alice.call(f"/api/sessions/{self.session}/log?limit=1")["commits"]
            self.assertLess(commit["delta_bytes"], 2 * 10**6, code)


class Immortality(NotebookTest):
    def test_using_the_templates_objects_leaves_their_counts_unchanged(self):
        before, after = self.result("""
            import io, sys, pandas as pd
            code = pd.read_csv.__code__
            objects = [pd, pd.DataFrame, pd.read_csv, code, *code.co_consts, *pd.DataFrame.__init__.__code__.co_consts]
            before = list(map(sys.getrefcount, objects))
            frames = [pd.read_csv(io.StringIO("a")) for _ in range(5)]
            before, list(map(sys.getrefcount, objects))
        """)
        self.assertGreaterEqual(min(before), 2**30)
        self.assertEqual(before, after)

    def test_objects_whose_release_is_observable_stay_mortal(self):
        outcome = self.result("""
            import sys, weakref, numpy as np
            from _mcp_v8.immortality import immortalize_heap
            class Target: pass
            owner = {"files": [open("note.txt", "w")]}
            owner["files"][0].write("flushed")
            targets, data, numbers = [Target()], bytearray(1), np.zeros(2)
            reference, views = weakref.ref(targets[0]), [memoryview(data)]
            immortalize_heap()
            del owner, targets, views
            data.append(1)
            open("note.txt").read(), reference() is None, sys.getrefcount(numbers)
        """)
        self.assertEqual(outcome, ["flushed", True, 2])

    def test_the_collector_can_visit_immortal_objects(self):
        outcome = self.result("""
            import gc, weakref, pandas as pd
            class Cycle:
                def __init__(self): self.own = self
            pd.kept = Cycle()
            references = weakref.ref(pd.kept), weakref.ref(Cycle())
            gc.unfreeze(); gc.collect(); gc.collect()
            [reference() is None for reference in references], int(pd.Series([1, 2]).sum())
        """)
        self.assertEqual(outcome, [[False, True], 3])

    def test_a_users_template_has_mortal_objects(self):
        code = "import warnings, weakref, pandas as pd; frame = pd.DataFrame({'a': [1]}); members = {1}"
        self.alice.call(f"/api/templates/{self.session}", {"code": code, "language": "python"}, method="PUT")
        self.addCleanup(self.alice.call, f"/api/templates/{self.session}", method="DELETE")
        code = """
            reference = weakref.ref(members)
            del members
            with warnings.catch_warnings(record=True) as caught:
                frame["a"][0] = 2
            reference() is None, [warning.category.__name__ for warning in caught]
        """
        self.assertEqual(self.result(code, template=self.session), [True, ["ChainedAssignmentError"]])


class Randomness(NotebookTest):
    SETUP = """
        import numpy as np, os, random, sqlite3, tempfile
        from random import random as uniform
        device = os.open("/dev/urandom", os.O_RDONLY)
        def draw():
            return [uniform(), random.gauss(), np.random.rand(), np.random.randn(), tempfile.mktemp(), os.read(device, 8).hex(),
                    sqlite3.connect(":memory:").execute("select hex(randomblob(8))").fetchone()[0]]
        state = random.getstate(); random.seed(1); random.setstate(state)
        draw()
    """

    def assert_all_differ(self, first, second):
        self.assertEqual([one for one, other in zip(first, second, strict=True) if one == other], [])

    def test_runs_and_forks_share_no_numbers(self):
        reply = self.cell(self.SETUP)
        self.assert_all_differ(reply["result"], self.alice.result(dedent(self.SETUP)))
        self.assert_all_differ(*(self.alice.result("draw()", heap=reply["heap"]) for _ in range(2)))

    def test_an_explicit_seed_holds(self):
        draw = "random.random(), np.random.rand()"
        self.result("import random, numpy as np\nrandom.seed(42); np.random.seed(42)")
        self.assertEqual(self.result(draw), [random.Random(42).random(), 0.3745401188473625])
        heap = self.cell("random.seed(); np.random.seed()")["heap"]
        self.assert_all_differ(*(self.alice.result(draw, heap=heap) for _ in range(2)))

    def test_forks_of_a_task_resume_with_their_input_and_new_numbers(self):
        task = self.alice.task("import random\nn = 1\nawait signal('go')\n[n, input, random.random()]", input="data")
        task.waiting("parked")
        heap = self.alice.call(f"{task.path}/steps")["steps"][0]["heap"]
        self.alice.call("/api/sessions", {"name": self.session, "heap": heap})
        self.assertEqual(self.result("n += 1\ninput", input="other"), "other")
        fork = Task(self.alice, self.alice.call(f"/api/sessions/{self.session}/resume", {})["task_id"])
        for waiting in task, fork:
            waiting.signal("go", 1)
        original, forked = task.result(), fork.result()
        self.assertEqual((original[:2], forked[:2]), ([1, "data"], [2, "data"]))
        self.assertNotEqual(original[2], forked[2])
