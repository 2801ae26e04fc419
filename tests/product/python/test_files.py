"""Python shares the session's files with JavaScript, commands and the file API."""

import contextlib
import itertools
import json
import os
import sqlite3
import tempfile
from pathlib import Path
from textwrap import dedent

from . import fixtures
from .references import native_programs, output_of

ERRNO = """
import errno, os
def errno_of(function, *args):
    try:
        function(*args)
    except OSError as error:
        return errno.errorcode[error.errno]
"""


class SessionTest(fixtures.PythonTest):
    def python(self, code):
        return self.alice.result(dedent(code), session=self.session)

    def javascript(self, code):
        return self.alice.result(f'var fs = require("node:fs"); {code}', session=self.session, language="javascript")

    def bash(self, code):
        self.alice.result(code, session=self.session, language="bash")


class Files(SessionTest):
    def test_changes_by_others_are_visible(self):
        self.python("""
            from pathlib import Path
            def tree():
                return {str(path): path.read_text() if path.is_file() else None for path in Path().rglob("*")}
            Path("directory").mkdir()
            for name in "file", "deleted", "directory/inner", "/tmp/note", "old":
                Path(name).write_text("python")
            Path("old").rename("renamed")
            tree()
        """)
        self.assertEqual(self.javascript('fs.rmSync("file"); fs.mkdirSync("file"); fs.readFileSync("/tmp/note", "utf8")'), "python")
        self.bash("rm -r directory renamed; printf bash >directory; mkdir renamed; ln -s directory link")
        self.alice.call(f"/api/sessions/{self.session}/files/deleted", method="DELETE")
        self.alice.upload(self.session, "renamed/é", b"api")
        self.assertEqual(self.python("tree()"), {"file": None, "directory": "bash", "link": "bash", "renamed": None, "renamed/é": "api"})
        self.python('with open("deleted", "xb") as file: file.write(bytes(range(256)) * 1000)')
        self.assertEqual(self.alice.download(self.session, "deleted"), bytes(range(256)) * 1000)

    def test_random_operations_on_a_large_tree_match_native_python(self):
        source = Path(__file__).with_name("file_operations.py").read_text()
        for seed in range(fixtures.SEED, fixtures.SEED + (20 if fixtures.IS_SOAK else 1)):
            with self.subTest(seed=seed), tempfile.TemporaryDirectory() as directory:
                code = f"{source}\nimport json; print(json.dumps(run({seed})))"
                native = json.loads(output_of(native_programs() / "python", "-c", code, cwd=directory))
                ours = self.alice.result(f"{source}\nrun({seed})")
                self.assertIsNone(next((pair for pair in zip(ours, native, strict=True) if pair[0] != pair[1]), None))

    def test_the_directories_of_other_interpreters_lead_to_the_workspace(self):
        code = """
            import os, pathlib, sys
            for number, directory in enumerate(["/mnt/data", "/home/user", "~"]):
                os.makedirs(os.path.expanduser(directory), exist_ok=True)
                pathlib.Path(directory, f"m{number}.py").expanduser().write_text("X = 1")
            sys.path.insert(0, "/mnt/data")
            import m0
            pathlib.Path("m0.py").write_text("X = 2")
            import m0
            m0.X
        """
        client = fixtures.plain_node().client
        reply = client.run(dedent(code), session=self.session)
        self.assertEqual((reply.get("result"), [file["path"] for file in reply["changed_files"]]), (2, ["m0.py", "m1.py", "m2.py"]))
        for path in "/mnt/outputs/a", "/content/a":
            self.assertIn("/workspace", client.error(f"open({path!r}, 'w')")["message"])
        self.assertIn("/workspace", client.run("import os; os.mkdir('/out'); open('/out/a', 'w').close()")["warnings"][0])

    def test_commands_and_tasks_report_their_changed_files(self):
        task = self.alice.task("open('early', 'w').close(); signal('go')", session=self.session)
        task.waiting("parked")
        task.signal("go", 1)
        for reply, path in (task.end()["report"], "early"), (self.alice.run("cp early b", session=self.session, language="bash"), "b"):
            self.assertEqual(reply["changed_files"], [{"path": path, "bytes": 0, "url": f"/api/sessions/{self.session}/files/{path}"}])

    def test_a_mapping_that_is_too_large_raises(self):
        error = self.alice.error("import numpy as np; np.memmap('m', 'float64', 'w+', shape=(10000, 10000))")
        self.assertEqual(error["name"], "MemoryError", error)

    def test_open_files_survive_runs_and_renames(self):
        self.python('log = open("log", "a+", buffering=1); log.write("one\\n")')
        self.javascript('fs.appendFileSync("log", "two\\n"); fs.renameSync("log", "moved")')
        self.assertEqual(self.python('log.write("three\\n"); log.seek(0); log.read()'), "one\ntwo\nthree\n")
        self.javascript('fs.rmSync("moved")')
        self.assertEqual(self.python("log.truncate(3); log.seek(0); log.read()"), "one")

    def test_standard_library(self):
        code = """
            import mmap, shutil, tempfile
            from pathlib import Path
            with tempfile.TemporaryDirectory() as directory:
                assert directory.startswith("/tmp/")
                Path(directory, "a").write_text("abc")
                os.utime(f"{directory}/a", (1e9, 1e9 + 0.5))
                shutil.copytree(directory, "copy")
                os.replace(f"{directory}/a", "moved")
                os.chdir(directory)
            os.chdir("/workspace")
            assert os.stat("copy/a").st_mtime == 1e9 + 0.5
            assert [os.stat(name).st_mode for name in ("moved", tempfile.mkstemp(dir=".")[1])] == [0o100644, 0o100600]
            with tempfile.TemporaryFile() as file:
                file.write(b"unlinked")
                file.seek(2)
                duplicate = os.dup(file.fileno())
            assert os.pread(duplicate, 4, 2) == b"link"
            with open("moved", "r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
                mapped[1:2] = b"X"
                mapped.flush()
            assert Path("moved").read_text() == "aXc"
            shutil.unpack_archive(shutil.make_archive("all", "zip", "copy"), "unpacked")
            shutil.rmtree("copy")
            assert os.listdir("/tmp") == [] and os.listdir("../workspace/unpacked") == ["a"] and shutil.disk_usage(".").free > 0
            [errno_of(open, "copy"), errno_of(open, "unpacked"), errno_of(os.rmdir, "unpacked"), errno_of(os.mkdir, "moved/a"),
             errno_of(open, "moved", "x"), errno_of(open, "n" * 256, "w"), errno_of(os.truncate, "moved", 2**48),
             errno_of(os.pwrite, duplicate, b"x", 2**48), errno_of(os.rmdir, "/tmp")]
        """
        expected = ["ENOENT", "EISDIR", "ENOTEMPTY", "ENOTDIR", "EEXIST", "ENAMETOOLONG", "EFBIG", "EFBIG", "EBUSY"]
        self.assertEqual(self.alice.result(ERRNO + dedent(code)), expected)

    def test_a_mapping_writes_only_its_changes_and_only_to_its_file(self):
        self.python("""
            import numpy
            from pathlib import Path
            Path("mapped").write_text("aaaa")
            array = numpy.memmap("mapped")
            other = open("other", "w+")
            array[1] = ord("X")
            array.flush()
        """)
        self.assertEqual(self.javascript('fs.writeFileSync("mapped", "J", {flag: "r+"}); fs.readFileSync("mapped", "utf8")'), "JXaa")
        self.assertEqual(self.python('array[3] = ord("Y"); del array; Path("mapped").read_text(), other.read()'), ["JXaY", ""])

    def test_a_full_workspace_gives_enospc(self):
        code = 'from pathlib import Path; [errno_of(Path("file").write_bytes, b"x" * size) for size in (2**25 + 1, 1)]'
        # The runtime's files count towards the limit.
        with fixtures.PythonNode("--workspace-mb=32") as node:
            self.assertEqual(node.client.result(ERRNO + code), ["ENOSPC", None])

    def test_mounts(self):
        directory = self.node.readonly_mount / self.session
        directory.mkdir()
        (directory / "file").write_text("host")
        os.mkfifo(directory / "pipe")
        code = f"""
            import shutil
            os.chdir("/mnt/readonly/{self.session}")
            shutil.copy2("file", "/tmp/file")
            shutil.move("/tmp/file", "/mnt/data/{self.session}")
            assert "file" in os.listdir()
            [errno_of(open, "file", mode) for mode in ("w", "a", "r+")] + [errno_of(open, "new", "w"), errno_of(os.remove, "file")]
        """
        self.assertEqual(self.alice.result(ERRNO + dedent(code)), ["EROFS"] * 5)
        self.assertEqual((self.node.mount / self.session).read_text(), "host")
        self.assertEqual((directory / "file").read_text(), "host")

    def test_protected_files_of_a_mount(self) -> None:
        directory = self.node.mount / self.session
        (directory / ".git/hooks").mkdir(parents=True)
        (directory / ".env").write_text("KEY=secret")
        code = f"""
            import shutil
            os.chdir("/mnt/data/{self.session}")
            assert os.path.isfile(".env")
            [errno_of(open, ".env"), errno_of(shutil.copy, ".env", "/tmp/a"), errno_of(os.rename, ".env", "a"),
             errno_of(open, ".git/hooks/pre-commit", "w"), errno_of(os.rename, ".git", "a")]
        """
        reply = self.alice.run(ERRNO + dedent(code))
        self.assertEqual(reply["result"], ["EACCES"] * 5)
        self.assertIn(f":allow={self.session}/.env", str(reply["warnings"]))

    def test_sqlite_cannot_write_through_a_transaction_on_a_mount(self) -> None:
        for mode in "delete", "wal":
            name = f"{self.session}-{mode}.db"
            with self.subTest(mode), contextlib.closing(sqlite3.connect(self.node.mount / name, isolation_level=None)) as host:
                host.executescript(f"pragma journal_mode = {mode}; create table t(n); insert into t values (1)")
                host.executescript("begin; insert into t values (2)")
                code = f"""
                    import sqlite3
                    db = sqlite3.connect("/mnt/data/{name}", autocommit=True)
                    outcome = [db.execute("select sum(n) from t").fetchone()[0]]
                    try:
                        db.execute("insert into t values (4)")
                    except sqlite3.OperationalError as error:
                        outcome.append(str(error))
                    db.close()
                    outcome
                """
                self.assertEqual(self.python(code), [1, "attempt to write a readonly database"])
                host.execute("commit")
                self.assertEqual(host.execute("select sum(n) from t").fetchone(), (3,))

    def test_a_database_on_a_mount_is_changed_through_a_copy(self) -> None:
        for mode in "delete", "wal":
            name = f"{self.session}-{mode}.db"
            with contextlib.closing(sqlite3.connect(self.node.mount / name)) as host:
                host.executescript(f"pragma journal_mode = {mode}; create table t(n); insert into t values (1)")
            self.python(f"""
                import shutil, sqlite3
                db = sqlite3.connect(shutil.copy("/mnt/data/{name}", "{mode}.db"), autocommit=True)
                db.execute("insert into t values (2)")
                db.close()
                shutil.copy("{mode}.db", "/mnt/data/{name}")
            """)
            with contextlib.closing(sqlite3.connect(self.node.mount / name)) as host:
                self.assertEqual(host.execute("select sum(n) from t").fetchone(), (3,))
            query = 'reader.execute("select sum(n) from t").fetchall()'
            self.assertEqual(self.python(f'reader = sqlite3.connect("/mnt/data/{name}"); {query}'), [[3]])
            with contextlib.closing(sqlite3.connect(self.node.mount / name)) as host:
                host.executescript("insert into t values (4)")
            self.assertEqual(self.python(query), [[7]])
            self.assertEqual(list(self.node.mount.glob(f"{name}-*")), [])

    def test_a_query_on_a_mount_has_one_state_or_fails(self) -> None:
        self.python("""
            import sqlite3
            def begin(path):
                global db, rows, seen
                db = sqlite3.connect(path)
                rows = db.execute("select n from t")
                seen = {next(rows)[0]}
            def finish():
                try:
                    first = sorted(seen | {n for n, in rows})
                except sqlite3.OperationalError:
                    first = "failed"
                rows.close()
                return [first, *db.execute("select min(n), max(n) from t").fetchone()]
        """)
        self.javascript("""
            var db, rows, seen;
            function begin(path) {
                db = new (require("node:sqlite").DatabaseSync)(path);
                rows = db.prepare("select n from t").iterate();
                seen = new Set([rows.next().value.n]);
            }
            function finish() {
                try { for (const row of rows) seen.add(row.n) } catch { seen = undefined }
                rows.return();
                return [seen ? [...seen] : "failed", ...Object.values(db.prepare("select min(n), max(n) from t").get())];
            }
        """)
        update, checkpoint = "update t set n = 2;", "pragma wal_checkpoint(restart);"
        cases = [
            ("delete", "", update, "failed"),
            ("wal", "", update, [1]),
            ("wal", "pragma wal_checkpoint(truncate);", update + checkpoint, "failed"),
            # The update starts the log afresh, and overwrites the pages that the query expects there.
            ("wal", checkpoint, update, "failed"),
        ]
        for number, ((mode, before, change, expected), run) in enumerate(itertools.product(cases, (self.python, self.javascript))):
            name = f"{self.session}-{number}.db"
            with self.subTest(number), contextlib.closing(sqlite3.connect(self.node.mount / name, isolation_level=None)) as host:
                host.executescript(f"pragma journal_mode = {mode}; create table t(n, padding);")
                host.executescript("insert into t values (1, zeroblob(3000));" * 20 + before)
                run(f'begin("/mnt/data/{name}")')
                host.executescript(change)
                self.assertEqual(run("finish()"), [expected, 2, 2])

    def test_sqlite_databases_are_shared(self):
        for mode in "delete", "wal":
            with self.subTest(mode):
                self.python(f"""
                    import sqlite3
                    db = sqlite3.connect("{mode}.db", autocommit=True)
                    db.executescript("pragma journal_mode = {mode}; create table t(n); insert into t values (1)")
                """)
                self.javascript(f'var db = new (require("node:sqlite").DatabaseSync)("{mode}.db"); db.exec("insert into t values (2)")')
                self.assertEqual(self.python('db.execute("insert into t values (4)").execute("select sum(n) from t").fetchone()'), [7])
                self.assertEqual(self.javascript('db.prepare("select sum(n) as n from t").get().n'), 7)
                with tempfile.NamedTemporaryFile(buffering=0) as file:
                    file.write(self.alice.download(self.session, f"{mode}.db"))
                    with contextlib.closing(sqlite3.connect(file.name)) as copy:
                        self.assertEqual(copy.execute("select sum(n) from t").fetchone(), (7,))

    def test_open_wal_connections_never_overwrite_other_writers(self):
        self.python("""
            import sqlite3
            first, second = (sqlite3.connect("db", autocommit=True) for _ in range(2))
            first.executescript("pragma journal_mode = wal; create table t(n)")
            def count(db):
                return db.execute("select count(*) from t").fetchone()[0]
        """)
        insert = 'var db = new (require("node:sqlite").DatabaseSync)("db"); db.exec("insert into t values (1)");'
        for rows in 1, 2:
            # Closing deletes the log that Python has open.
            self.javascript(insert + "db.close()")
            self.assertEqual(self.python("count(first), count(second)"), [rows, rows])
        self.python('first.executescript("insert into t values (1); begin; insert into t values (0), (0)")')
        self.javascript(insert)
        self.assertEqual(self.alice.error('first.execute("commit")', session=self.session)["name"], "OperationalError")
        self.assertEqual(self.python('first.close(); second.close(); count(sqlite3.connect("db"))'), 4)

    def test_replacing_a_database_discards_the_log_of_an_open_transaction(self):
        self.python('import sqlite3; sqlite3.connect("backup").executescript("create table t(n); insert into t values (200)");')
        replacements = (
            lambda name: self.alice.upload(self.session, name, self.alice.download(self.session, "backup")),
            lambda name: self.javascript(f'fs.copyFileSync("backup", "{name}")'),
            lambda name: self.javascript(f'fs.writeFileSync("{name}", fs.readFileSync("backup"))'),
        )
        for mode in "wal", "delete":
            for number, replace in enumerate(replacements):
                name = f"{mode}-{number}"
                self.python(f"""
                    db = sqlite3.connect("{name}")
                    db.executescript("pragma journal_mode = {mode}; pragma synchronous = off; create table t(n); insert into t values (7)")
                    db.execute("insert into t values (1)");
                """)
                replace(name)
                total = f'new (require("node:sqlite").DatabaseSync)("{name}").prepare("select sum(n) n from t").get().n'
                self.assertEqual(self.javascript(total), 200, name)
                self.assertEqual(self.python(f'db.close(); sqlite3.connect("{name}").execute("select sum(n) from t").fetchone()'), [200])

    def test_an_overtaken_transaction_damages_nothing(self):
        self.python("""
            import sqlite3
            connections = {}
            def sql(name, text):
                if name not in connections:
                    connections[name] = sqlite3.connect(name, autocommit=True)
                try:
                    return [list(map(str, connections[name].execute(part).fetchone() or ())) for part in text.split(";")][-1]
                except sqlite3.Error as error:
                    return str(error)
        """)
        self.javascript("""
            var connections = {};
            function sql(name, text) {
                const db = connections[name] ??= new (require("node:sqlite").DatabaseSync)(name);
                try { return text.split(";").map(part => Object.values(db.prepare(part).get() ?? {}).map(String)).at(-1) }
                catch (error) { return error.message }
            }
        """)
        spill = "pragma cache_size = 2; begin; " + "; ".join(["insert into t values (100, zeroblob(30000))"] * 5)
        lost = "insert into t(n) values (100)"
        scenarios = [
            (f"begin; {lost}", "commit"),
            (f"begin; {lost}", "rollback"),
            ("begin immediate", f"{lost}; commit"),
            ("begin; select * from t", f"{lost}; commit"),
            (spill, "commit"),
        ]
        languages = self.python, self.javascript
        for holder, writer in languages, languages[::-1]:
            modes = {f"{holder.__name__}-{mode}.db": mode for mode in ("delete", "truncate", "persist", "memory", "off")}

            def sql(run, text, modes=modes):
                return run(f"[{', '.join(f'sql({name!r}, {text.format(mode)!r})' for name, mode in modes.items())}]")

            sql(holder, "pragma journal_mode = {}; create table t(n, padding)")
            sql(writer, "pragma journal_mode = {}")
            for total, (opening, ending) in enumerate(scenarios, 1):
                context = holder.__name__, opening, ending
                sql(holder, opening)
                self.assertEqual(sql(writer, "insert into t(n) values (1)"), [[]] * len(modes), context)
                self.assertEqual(sql(holder, ending), [[] if ending == "rollback" else "disk I/O error"] * len(modes), context)
                for run in languages:
                    checked = sql(run, "select (select sum(n) from t), * from pragma_integrity_check")
                    self.assertEqual(checked, [[str(total), "ok"]] * len(modes), context)
            backups = {name: self.alice.download(self.session, name) for name in modes}
            sql(holder, f"{lost}; {spill}")
            for name, content in backups.items():
                self.alice.upload(self.session, name, content)
            self.assertEqual(sql(holder, "commit"), ["disk I/O error"] * len(modes))
            # A reader does not disturb a transaction.
            sql(holder, f"begin; {lost}")
            self.assertEqual(sql(writer, "select sum(n) from t"), [["5"]] * len(modes))
            self.assertEqual(sql(holder, "commit; select sum(n) from t"), [["105"]] * len(modes))

    def test_every_database_file_keeps_a_journal(self):
        code = """
            import sqlite3
            file, memory = sqlite3.connect("file.db"), sqlite3.connect(":memory:")
            memory.executescript("attach 'other.db' as other; pragma journal_mode = off")
            pragmas = (file, "journal_mode = OFF"), (file, "journal_mode('mem')"), (memory, "other.journal_mode"), (memory, "journal_mode")
            [db.execute(f"pragma {text}").fetchone()[0] for db, text in pragmas]
        """
        self.assertEqual(self.python(code), ["delete", "delete", "delete", "memory"])

    def test_time_zones(self):
        code = """
            import datetime, zoneinfo, pandas
            [datetime.datetime(2024, 7, 1, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin")).isoformat(),
             pandas.Timestamp("2024-01-01", tz="UTC").tz_convert("Asia/Kolkata").isoformat()]
        """
        self.assertEqual(self.alice.result(dedent(code)), ["2024-07-01T00:00:00+02:00", "2024-01-01T05:30:00+05:30"])


class Imports(SessionTest):
    def test_edited_modules_and_their_importers_are_reloaded(self):
        files = {"shop/__init__.py": "", "shop/rates.py": "RATE = 1", "shop/tax.py": "from .rates import RATE", "state.py": "seen = []"}
        code = "import state; from shop import tax; state.seen.append(tax.RATE); state.seen"
        self.assertEqual(self.alice.result(code, session=self.session, files=files), [1])
        self.alice.upload(self.session, "shop/rates.py", b"RATE = 2")
        self.alice.upload(self.session, "state.py", b"seen = []")
        self.assertEqual(self.python(code), [1, 2])
        self.assertEqual(self.python(f'from pathlib import Path; Path("shop/rates.py").write_text("RATE = 3"); {code}'), [1, 2, 3])
        self.alice.upload(self.session, "state.py", b"seen = [0]")
        self.assertEqual(self.python("import importlib; importlib.reload(state).seen, list(Path().rglob('__pycache__'))"), [[0], []])
        self.javascript('fs.rmSync("state.py")')
        self.assertEqual(self.alice.error("import state", session=self.session)["name"], "ModuleNotFoundError")

    def test_no_loader_runs_a_stale_copy(self):
        files = {
            "test_a.py": "import unittest, value\nclass A(unittest.TestCase):\n    def test(self): assert value.N == 1",
            "main.py": "from value import N",
            "late.py": "def get():\n    import value\n    return value.N",
        }
        self.alice.result("import importlib, late, pathlib, pytest, runpy, unittest", session=self.session, files=files)
        for check in (
            "pytest.main(['-q', 'test_a.py']) == 0",
            "unittest.main('test_a', argv=[''], exit=False).result.wasSuccessful()",
            "unittest.TextTestRunner().run(unittest.TestLoader().discover('.')).wasSuccessful()",
            "importlib.import_module('value').N == 1",
            "__import__('value').N == 1",
            "runpy.run_path('main.py')['N'] == 1",
            "late.get() == 1",
        ):
            code = f"[pathlib.Path('value.py').write_text(f'N = {{n}}') and {check} for n in (1, 2, 1)]"
            self.assertEqual(self.python(code), [True, False, True], check)
        for number in 1, 2:
            self.alice.upload(self.session, "test_b.py", f"def test(): assert 1 == {number}".encode())
            self.assertEqual(self.python("int(pytest.main(['-q', 'test_b.py']))"), number - 1)

    def test_edits_in_quick_succession_are_imported(self):
        code = f"""
            import os, pathlib, sys
            def stale_imports(directory, name):
                os.makedirs(directory, exist_ok=True)
                sys.path.insert(0, directory)
                file = pathlib.Path(directory, name + ".py")
                return [n for n in range(100, 600) if file.write_text(f"N = {{n}}") and __import__(name).N != n]
            stale_imports("/workspace", "own"), stale_imports("/mnt/data/{self.session}", "mounted")
        """
        self.assertEqual(self.python(code), [[], []])

    def test_a_variable_with_edited_code_has_a_warning(self):
        self.alice.result("from tool import f\ndef g(): return f()", session=self.session, files={"tool.py": "def f(): return 1"})
        self.alice.upload(self.session, "tool.py", b"def f(): return 2")
        for code, result, has_warning in ("0", 0, False), ("g()", 1, True), ("import tool; f()", 1, True), ("f = tool.f; g()", 2, False):
            reply = self.alice.run(code, session=self.session)
            self.assertEqual((reply["result"], "warnings" in reply), (result, has_warning), code)

    def test_a_module_is_found_after_a_failed_import(self):
        code = """
            import importlib.util, pathlib, sys
            sys.path.append("/tmp/later")
            assert importlib.util.find_spec("late") is None
            pathlib.Path("/tmp/later").mkdir()
            pathlib.Path("/tmp/later/late.py").write_text("VALUE = 5")
            import late
            late.VALUE
        """
        self.assertEqual(self.alice.result(dedent(code)), 5)


class Processes(SessionTest):
    def test_subprocess_runs_commands_on_the_same_files(self):
        code = """
            import os, subprocess, unittest
            raises = unittest.TestCase().assertRaises
            os.mkdir("sub")
            os.chdir("sub")
            os.environ["WORD"] = "set"
            subprocess.run(["sort", "-o", "sorted"], input="b\\na\\n", text=True, check=True)
            assert open("sorted").read() == "a\\nb\\n"
            assert subprocess.check_output("cat", input=bytes(range(256))) == bytes(range(256))
            assert subprocess.getstatusoutput("echo $WORD >&2; pwd; exit 3") == (3, "set\\n/workspace/sub")
            raises(FileNotFoundError, subprocess.run, ["no-such-program"])
            raises(subprocess.CalledProcessError, subprocess.check_call, ["false"])
            raises(subprocess.TimeoutExpired, subprocess.run, ["sleep", "60"], timeout=0.1)
            os.system("echo shown; exit 2")
        """
        reply = self.alice.run(dedent(code))
        self.assertEqual((reply.get("result"), reply["output"]), (512, "shown\n"), reply)

    def test_threads_processes_and_sockets_name_an_alternative(self):
        address = ("127.0.0.1", self.web.server_port)
        for code, alternative in {
            "import threading; threading.Thread(target=print).start()": "asyncio.gather",
            "import multiprocessing; multiprocessing.Process(target=print).start()": "use a loop",
            "import subprocess; subprocess.Popen(['true'])": "subprocess.run",
            f"import socket; socket.socket().connect({address})": "httpx",
            f"import asyncio; await asyncio.open_connection(*{address})": "httpx",
        }.items():
            with self.subTest(code):
                self.assertIn(alternative, self.alice.error(code)["message"])
