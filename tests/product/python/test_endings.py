"""Runs, scripts and test runners end as a process does: files are whole, locks are released, and patches do not leak."""

import base64
import gzip
import io
import subprocess
import tempfile
import zipfile
from pathlib import Path
from textwrap import dedent

from tests.harness.python_runtime import runtime_directory

from .client import Task
from .fixtures import plain_node, program, runtime_server, unique
from .test_habits import SCRIPT_SETUP, HabitTest

# Each leaves "abc" for the file `o` in a buffer.
BUFFERED = [
    "f = open('o', 'w'); f.write('abc')",
    "f = open('o', 'w+b'); f.write(b'abc'); 1 / 0",
    "import csv; w = csv.writer(open('o', 'a', newline=''), lineterminator=''); w.writerow(['abc'])",
    "import pathlib; files = {'a': [pathlib.Path('o').open('w')]}; files['b'] = files; print(end='abc', file=files['a'][0])",
    "import codecs, json; json.kept = codecs.getwriter('utf-8')(open('o', 'wb')); json.kept.write('abc'); exit(1)",
    "import numpy as np; m = np.memmap('o', 'u1', 'w+', shape=3); m[:] = list(b'abc')",
]
# Each writes "abc" to `o` when its process ends.
AT_EXIT = [
    "import atexit, pathlib; atexit.register(pathlib.Path('o').write_text, 'abc')",
    "class A:\n    def __del__(self): write()\na = A()\ntext = 'abc'\ndef write(): open('o', 'w').write(text)",
    "import pathlib, weakref; s = {1}; weakref.finalize(s, pathlib.Path('o').write_text, 'abc')",
    "import logging.handlers as h, logging as l; t = l.FileHandler('o', delay=True); t.terminator = ''\n"
    "l.root.addHandler(h.MemoryHandler(9, target=t)); l.warning('abc')",
]
GZIP = "import gzip; f = gzip.open('o', 'wt'); f.write('abc')"
ZIP = "import zipfile; z = zipfile.ZipFile('o', 'w'); z.writestr('a', 'abc')"


def returned(code, **fields):
    reply = plain_node().client.run(code, return_files=["o"], **fields)
    file = reply["files"]["o"]
    return (file.encode() if isinstance(file, str) else base64.b64decode(file["base64"])), reply.get("warnings", [])


class Runs(HabitTest):
    def test_a_run_without_a_session_ends_like_a_process(self):
        for code in *BUFFERED, *AT_EXIT:
            self.assertEqual(returned(code), (b"abc", []), code)
        self.assertEqual(gzip.decompress(returned(GZIP)[0]), b"abc")
        self.assertEqual(zipfile.ZipFile(io.BytesIO(returned(ZIP)[0])).read("a"), b"abc")
        task = plain_node().client.task("import atexit; atexit.register(print, 'end'); sleep(1); print('body')")
        self.assertEqual(task.end()["report"]["output"], "body\nend\n")

    def test_a_session_flushes_or_warns(self):
        for code in BUFFERED:
            self.assertEqual(returned(code, session=unique()), (b"abc", []), code)
        for code in GZIP, ZIP, "import tarfile; t = tarfile.open('o', 'w')", "import pandas; w = pandas.ExcelWriter('o', 'openpyxl')":
            self.assertRegex(" ".join(returned(code, session=unique())[1]), "^/workspace/o is incomplete", code)
        self.cell(f"{BUFFERED[0]}; import atexit; atexit.register(f.close)")
        self.assertEqual(self.cell("f.write('de')")["changed_files"][0]["bytes"], 5)

    def test_a_run_does_not_finalize_its_template(self):
        client = plain_node().client
        code = "import atexit; atexit.register(print, 'exit')\nclass A:\n    def __del__(self): print('freed')\na = A(); f = open('o', 'w')"
        client.call(f"/api/templates/{self.session}", {"code": code, "language": "python"}, method="PUT")
        self.addCleanup(client.call, f"/api/templates/{self.session}", method="DELETE")
        self.assertEqual(returned("f.write('abc')", template=self.session)[0], b"abc")
        self.assertEqual(client.run("atexit.register(print, 'own')", template=self.session)["output"], "own\n")

    def test_a_task_that_is_forked_into_a_session_keeps_its_variables(self):
        client = plain_node().client
        task = client.task("f = open('o', 'w'); n = 1; signal('go'); f.write('abc')")
        task.waiting("parked")
        client.call("/api/sessions", {"name": self.session, "heap": client.call(f"{task.path}/steps")["steps"][0]["heap"]})
        for waiting in task, Task(client, client.call(f"/api/sessions/{self.session}/resume", {})["task_id"]):
            waiting.signal("go", 1)
            self.assertEqual(waiting.result(), 3)
        self.assertEqual(self.result("n, f.closed, open('o').read()"), [1, False, "abc"])

    def test_a_local_script_leaves_whole_files_in_a_mount(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "config.toml").write_text(f'[python]\nruntime = "{runtime_directory()}"\npackages = []')
        (directory / "S.PY").write_text("import atexit\nf = open('/mnt/out/o', 'w')\nf.write('a' * 200_000)\natexit.register(f.write, 'b')")
        command = [program(), "exec", "--config=config.toml", f"--mount=out={directory}:rw", "S.PY"]
        subprocess.run(command, cwd=directory, env={}, check=True, capture_output=True)
        self.assertEqual((directory / "o").read_text(), "a" * 200_000 + "b")


class Scripts(HabitTest):
    LOCK = "import sqlite3\nc = sqlite3.connect('d.db', timeout=0)\nc.execute('insert into t values (1)')\n"
    COUNT = "import sqlite3; c = sqlite3.connect('d.db', timeout=0); "
    COUNT += "c.execute('begin exclusive').execute('select count() from t').fetchone()"
    # Each change, and an expression that it affects.
    CHANGES = (
        ("from unittest import mock; mock.patch('time.time', return_value=5).start()", "time.time() > 5"),
        ("from unittest import mock; mock.patch.object(__import__('pathlib').Path, 'exists').start()", "pathlib.Path('/x').exists()"),
        ("import builtins; builtins.leak = 1; builtins.abs = str", "hasattr(builtins, 'leak'), abs(-1)"),
        ("import os; os.umask(0o777); os.chdir('/tmp'); os.environ['A'] = 'b'", "os.umask(os.umask(0)), os.getcwd(), os.getenv('A')"),
        ("import math, os; math.pi = 3; del os.path.basename", "math.pi, os.path.basename('a/b')"),
        ("import json; json.JSONEncoder.item_separator = ';'", "json.dumps([1, 2], default=str)"),
        ("import pandas as pd; pd.DataFrame.extra = lambda self: 1", "hasattr(pd.DataFrame, 'extra')"),
        ("import sys; from unittest.mock import Mock; sys.modules['json'] = sys.modules['absent'] = Mock()", "'absent' in sys.modules"),
        ("import csv, gc, sys; csv.field_size_limit(5); gc.disable()", "csv.field_size_limit(), gc.isenabled()"),
        ("import builtins as b, numpy as n; n.extra = n.sum = b.list = b.len = b.open = None", "hasattr(__import__('numpy'), 'extra')"),
        ("import colorsys; colorsys.ONE_THIRD = 0", "'colorsys' in sys.modules and sys.modules['colorsys'].ONE_THIRD == 0"),
    )

    def setUp(self):
        super().setUp()
        self.cell(SCRIPT_SETUP + "import builtins, csv, gc, json, math, unittest, pandas as pd")

    def test_files_are_whole(self):
        for code in *BUFFERED, *AT_EXIT:
            self.assertEqual(self.result("python('-c', input); text = open('o').read(); os.remove('o'); text", input=code), "abc", code)

    def test_an_uncaught_error_ends_a_script_as_natively(self):
        for code, outcome in [
            ("import sys; sys.excepthook = lambda kind, *_: print(kind.__name__); 1 / 0", [1, "ZeroDivisionError\n"]),
            ("import sys; sys.excepthook = lambda *_: sys.exit(7); 1 / 0", [7, ""]),
            ("raise KeyboardInterrupt", [-2, ""]),
        ]:
            self.assertEqual(self.result("python('-c', input)[:2]", input=code), outcome, code)

    def test_a_new_event_loop_does_not_stop_the_cell(self):
        code = "import asyncio; loop = asyncio.new_event_loop(); asyncio.set_event_loop(loop); "
        code += "print(loop.run_until_complete(loop.create_task(asyncio.sleep(0, 1)))); loop.close()"
        self.assertEqual(self.result("python('-c', input), await asyncio.sleep(0.01, 2)", input=code), [[0, "1\n", ""], 2])
        self.assertEqual(self.result(f"{code}; await asyncio.sleep(0.01, 2)"), 2)

    def test_locks_are_released(self):
        self.cell("import sqlite3; sqlite3.connect('d.db').executescript('create table t (a)').connection.close()")
        for ending in [
            "1 / 0",
            "def f(c):\n    cycle = [c]; cycle.append(cycle); 1 / 0\nf(c)",
            "class A:\n    kept = c",
            "import json; json.JSONDecoder.__init__.kept = c",
            "import os; os._exit(1)",
            "while True: pass",
        ]:
            self.cell("try: python('-c', input, timeout=1)\nexcept subprocess.TimeoutExpired: pass", input=self.LOCK + ending)
            self.assertEqual(self.result("python('-c', input)", input=self.COUNT + "; c.close()"), [0, "", ""], ending)
        files = {"test_lock.py": self.LOCK + "def test(): assert 0"}
        self.assertEqual(self.result(f"import pytest; pytest.main(['-q'])\n{self.COUNT}", files=files), [0])

    def test_changes_to_libraries_are_undone(self):
        self.cell("import pytest; os.umask(0)")
        observe = f"repr([{', '.join(f'({expression})' for _, expression in self.CHANGES)}])"
        before = self.result(observe)
        changes = [change for change, _ in self.CHANGES]
        for change in changes:
            self.assertEqual(self.result("python('-c', input)", input=change), [0, "", ""], change)
            self.assertEqual(self.result(observe), before, change)
        # pytest itself needs what the others break.
        body = "; ".join(changes[index] for index in (0, 2, 3, 5, 6, 8, 10)).replace("builtins.abs = str", "pass")
        files = {"test_a.py": f"import unittest\nclass A(unittest.TestCase):\n    def test(self): {body}"}
        for runner in [
            "pytest.main(['-q', '-p', 'no:cacheprovider']) == 0",
            "python('-m', 'pytest', '-p', 'no:cacheprovider')[0] == 0",
            "unittest.main('test_a', argv=[''], exit=False).result.wasSuccessful()",
        ]:
            self.assertIs(self.result(runner, files=files), True, runner)
            self.assertEqual(self.result(observe), before, runner)

    def test_entries_in_the_containers_of_libraries_are_undone(self):
        self.cell("import calendar, copyreg, decimal, html.entities, logging, matplotlib, mimetypes, sqlite3, sysconfig")
        self.cell("import tracemalloc, urllib.request, warnings")
        for change, expression in [
            ("import html.entities as e; e.name2codepoint['x'] = 1; del e.name2codepoint['amp']", "list(html.entities.name2codepoint)"),
            ("from urllib.parse import uses_netloc; uses_netloc.append('s3')", "urllib.parse.urljoin('s3://a/b', 'c')"),
            ("import os; os.supports_fd.add(len)", "len in os.supports_fd"),
            ("import sysconfig; sysconfig._INSTALL_SCHEMES['posix_home']['data'] = 'x'", "sysconfig.get_path('data', 'posix_home')"),
            ("import unittest; unittest.defaultTestLoader.testMethodPrefix = 'x'", "unittest.defaultTestLoader.testMethodPrefix"),
            ("import logging; logging.addLevelName(20, 'NOTE')", "logging.getLevelName(20)"),
            ("import logging; logging.captureWarnings(True)", "warnings.showwarning.__module__"),
            ("import mimetypes; mimetypes.add_type('a/b', '.csv')", "mimetypes.guess_type('a.csv')"),
            ("import sqlite3; sqlite3.register_adapter(list, str)", "len(sqlite3.adapters)"),
            ("import csv; csv.register_dialect('excel', delimiter=';')", "csv.get_dialect('excel').delimiter"),
            ("import calendar; calendar.setfirstweekday(6)", "calendar.weekheader(2)"),
            ("import urllib.request as r; r.install_opener(r.OpenerDirector())", "urllib.request._opener"),
            ("import matplotlib as m; m.colormaps.register(m.colormaps['gray'], name='own')", "'own' in matplotlib.colormaps"),
            ("import decimal; decimal.DefaultContext.prec = 3", "decimal.Context()"),
            ("import gc, tracemalloc; gc.set_threshold(5); tracemalloc.start()", "[gc.get_threshold(), tracemalloc.is_tracing()]"),
            ("import copyreg; copyreg.dispatch_table[range] = print", "range in copyreg.dispatch_table"),
        ]:
            before = self.result(f"repr({expression})")
            reply = self.cell("python('-c', input)", input=change)
            self.assertEqual((reply["result"], reply.get("warnings")), ([0, "", ""], None), change)
            self.assertEqual(self.result(f"repr({expression})"), before, change)
        reply = self.cell("python('-c', 'import codecs; codecs.register_error(\"strict\", codecs.strict_errors)')")
        self.assertIn("`codecs.register_error` stays in effect", reply["warnings"][0])

    def test_what_a_library_registers_on_its_import_stays(self):
        code = "from PIL import Image; Image.OPEN['OWN'] = Image.ID; import PIL.XbmImagePlugin"
        self.assertEqual(self.result("python('-c', input)", input=code), [0, "", ""])
        code = "from PIL import Image; 'OWN' in Image.OPEN, 'XBM' in Image.OPEN, 'XBM' in Image.ID"
        self.assertEqual(self.result(code), [False, True, True])

    def test_a_change_at_import_time_applies_to_each_run_of_the_tests(self):
        files = {"test_a.py": "import math, os\nos.environ['A'] = 'b'\nmath.tau = 6\ndef test(): assert os.environ['A'] and math.tau == 6"}
        code = "import pytest; [int(pytest.main(['-q'])) for _ in range(2)], math.tau > 6"
        self.assertEqual(self.result(code, files=files), [[0, 0], True])

    def test_pytest_in_the_workspace_runs_edited_tests(self):
        for path, wheel in runtime_server().files.items():
            if path.startswith(("/files/pytest-", "/files/pluggy-", "/files/iniconfig-", "/files/pygments-")):
                plain_node().client.upload(self.session, Path(path).name, wheel)
        code = """
            import glob, zipfile
            for wheel in glob.glob("*.whl"): zipfile.ZipFile(wheel).extractall("libs")
            sys.path.insert(0, "/workspace/libs")
            import pytest
            def status(number):
                pathlib.Path("test_a.py").write_text(f"def test(): assert 1 == {number}")
                return int(pytest.main(["-q", "test_a.py"]))
            pytest.__file__, [status(number) for number in (1, 2, 1)]
        """
        self.assertEqual(self.result(dedent(code)), ["/workspace/libs/pytest/__init__.py", [0, 1, 0]])
