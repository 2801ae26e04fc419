"""What models write for notebooks and other code interpreters works with plain `--python`."""

import hashlib
import tomllib
from pathlib import Path
from textwrap import dedent

from .fixtures import PythonTest, plain_node, unique

SCRIPT_SETUP = """
import asyncio, os, pathlib, subprocess, sys, time
def python(*arguments, **options):
    done = subprocess.run([sys.executable, *arguments], capture_output=True, text=True, **options)
    return done.returncode, done.stdout, done.stderr
"""


class HabitTest(PythonTest):
    def cell(self, code, **fields):
        reply = plain_node().client.run(dedent(code), session=self.session, **fields)
        self.assertEqual(reply["status"], "completed", reply.get("error", {}).get("stack") or reply)
        return reply

    def result(self, code, **fields):
        return self.cell(code, **fields).get("result")


class Jobs(HabitTest):
    def test_ordinary_jobs(self):
        for name, job in tomllib.loads(Path(__file__).with_name("jobs.toml").read_text()).items():
            with self.subTest(name):
                self.session = unique()
                if "unavailable" in job:
                    self.assertIn(f"{job['unavailable']} could not be installed", plain_node().client.error(job["cells"][0])["message"])
                    continue
                last = [self.cell(code) for code in job["cells"]][-1]
                self.assertLessEqual(set(job.get("files", [])), {file["path"] for file in last.get("changed_files", [])})
                self.assertGreaterEqual(len(last.get("pictures", [])) or "picture" in last, job.get("pictures", 0))
                if "warning" in job:
                    self.assertEqual(([job["warning"] in warning for warning in last["warnings"]], last["output"]), ([True], ""))


class Notebook(HabitTest):
    def test_magic_commands(self):
        for code, result, output in [
            ("%%time\nx = 2\nawait sleep(0)\nx * 3", 6, "^Wall time"),
            ("%load_ext autoreload\nif x:\n    y = %time x + 1\ny", 3, "^Wall time"),
            ("%timeit -n 2 -r1 x + 1", None, "1 runs, 2 loops"),
            ("%%writefile a.py\n# It's here.\nimport sys; z = sys.argv[1]; print(z)", None, "Writing a.py"),
            ("%run a.py {x}\n!python a.py $y\nlines = !python3 a.py 'a b' 2>&1 | tail -1\nz, lines", ["2", ["a b"]], "^2\n3\n$"),
            ("!mkdir -p d && cat a.py | head -n 1 > d/b\n!ls -l d; cat d/b", None, "^-rw.* 13 b\n# It's here.\n$"),
            ("%%capture kept\nprint(1)", None, "^$"),
            ("%env A=b\n%cd /tmp\nhere = %pwd\nvalue = %env A\nhere, value, kept.stdout", ["/tmp", "b", "1\n"], "^env: A=b\n/tmp\n$"),
            ("('''\n%time\n''', 7\n%x)", ["\n%time\n", 1], "^$"),
            ("from IPython.display import Markdown, display\ndisplay(Markdown('# a'))", None, "^# a\n$"),
        ]:
            reply = self.cell(code)
            self.assertEqual(reply.get("result"), result, code)
            self.assertRegex(reply["output"], output)
        client = plain_node().client
        self.assertEqual(client.error("%%time\n1\n1 / 0")["line"], 3)
        self.assertIn("%timeit", client.error("%debug")["message"])
        self.assertIn("--allow-commands", client.error("!uname")["message"])
        self.assertEqual(client.task("x = %pwd\nx").result(), "/workspace")

    def test_installers_say_what_is_not_allowed(self):
        for command in "%pip", "!pip", "pip", "!python -m pip", "!python3 -m pip", "import sys\n!{sys.executable} -m pip":
            reply = plain_node().client.run(f"{command} install -U numpy polars 'tabulate>=0.9'")
            self.assertIn("Successfully installed tabulate-", reply["output"], reply)
            self.assertIn("polars is not allowed", reply["warnings"][0])
        self.assertIn("tabulate", self.result("import micropip\nawait micropip.install('tabulate')\nmicropip.list()"))
        for requirement, cause in ("numpy<2", "already has"), ("pandas[aws]", "s3fs is not allowed"), ("./a.whl", "unsupported"):
            self.assertIn(cause, plain_node().client.error(f"import micropip\nawait micropip.install({requirement!r})")["message"])

    def test_pools(self):
        code = """
            import concurrent.futures as futures, multiprocessing, multiprocessing.dummy
            data = [[1], [2]]
            with futures.ProcessPoolExecutor() as executor, multiprocessing.Pool(2) as pool:
                assert list(executor.map(list.pop, data)) == pool.map(list.pop, data) == [1, 2]
                assert pool.starmap_async(pow, [(2, 3)]).get() == [8]
                assert not pool.apply_async(int, ["x"]).successful()
            with futures.ThreadPoolExecutor(4) as executor:
                [failed] = futures.as_completed([executor.submit(int, "x")])
                assert isinstance(failed.exception(), ValueError)
            multiprocessing.dummy.Pool().map(list.pop, data), data
        """
        self.assertEqual(self.result(code), [[1, 2], [[], []]])

    def test_key_derivation(self):
        code = "[hashlib.pbkdf2_hmac('sha256', b'a', b'b', 9).hex(), hashlib.scrypt(b'a', salt=b'b', n=4, r=8, p=1).hex()]"
        self.assertEqual(self.result(f"import hashlib\n{code}"), eval(code, {"hashlib": hashlib}))


class Scripts(HabitTest):
    def setUp(self):
        super().setUp()
        self.cell(SCRIPT_SETUP)

    def test_a_script_has_its_own_state(self):
        script = """
            import atexit, logging, os, sys, counter, numpy
            counter.n += 1
            logging.basicConfig(format="%(message)s")
            logging.error(os.environ.pop("A"))
            atexit.register(print, counter.n, sys.argv[1:], input(), __name__)
            unclosed = open("out", "w")
            unclosed.write("kept")
            os.chdir("/tmp")
            sys.exit(3)
        """
        self.cell("import counter; counter.n = 10; os.environ['A'] = 'b'", files={"main.py": dedent(script), "counter.py": "n = 0"})
        for start in "'main.py'", "'-u', '-m', 'main'":
            self.assertEqual(self.result(f"python({start}, '-c', input='in')"), [3, "1 ['-c'] in __main__\n", "b\n"])
        self.assertEqual(self.result("import counter; counter.n, os.getcwd(), open('out').read()"), [10, "/workspace", "kept"])

    def test_start_up_options_are_obeyed(self):
        paths = "import sys; print([path for path in sys.path if not path.startswith('/lib/')])"
        for variables, arguments, status, output in [
            ({"PYTHONPATH": "lib"}, ["-c", paths], 0, "['', '/workspace/lib']\n"),
            ({"PYTHONPATH": "lib"}, ["-P", "-c", paths], 0, "['/workspace/lib']\n"),
            ({"PYTHONPATH": "lib"}, ["-I", "-c", paths], 0, "[]\n"),
            ({"PYTHONWARNINGS": "error"}, ["-c", "import warnings; warnings.warn('a')"], 1, ""),
            ({"PYTHONIOENCODING": "ascii:replace"}, ["-c", "print('é')"], 0, "?\n"),
            ({"PYTHONOPTIMIZE": "1"}, ["-c", "print(__debug__)"], 2, ""),
        ]:
            outcome = self.result("python(*input[1], env=input[0])", input=[variables, arguments])
            self.assertEqual(outcome[:2], [status, output], outcome)

    def test_only_an_inherited_hash_seed_is_accepted(self):
        self.assertEqual(self.result("python('-c', '1', env={'PYTHONHASHSEED': '0'})"), [0, "", ""])
        seeded = "python('-c', '1', env={'PYTHONHASHSEED': '1'})"
        refused = f"try:\n    {seeded}\nexcept NotImplementedError as error:\n    why = str(error)\nwhy"
        self.assertIn("always 0", self.result(refused))
        self.assertEqual(self.result("import os; os.environ['PYTHONHASHSEED'] = '42'; python('-c', '1')"), [0, "", ""])

    def test_an_immediate_exit_runs_no_handler(self):
        script = "import os\ntry:\n    os._exit(4)\nexcept:\n    print('except')\nfinally:\n    print('finally')\nprint('end')"
        for _ in range(2):
            self.assertEqual(self.cell("python('-c', input)", input=script)["result"], [4, "", ""])

    def test_failures(self):
        for arguments, status, error in [
            (["-c", "1 / 0"], 1, "ZeroDivisionError"),
            (["-c", "("], 1, "SyntaxError"),
            (["-c", "import os; os._exit(4)"], 4, ""),
            (["-c", "import os, sys; sys.stdout.close(); os.close(1); exit('why')"], 1, "why"),
            (["-m", "missing"], 1, "No module named missing"),
            (["missing.py"], 2, "can't open file"),
            (["--wrong"], 2, "--wrong"),
            (["-X", "dev", "-c", "1"], 2, "-X dev"),
            (["-W", "error", "-W", "ignore::FutureWarning", "-c", "import warnings; warnings.warn('a')"], 1, "UserWarning"),
        ]:
            reply = self.cell("done = python(*input); print('after'); done", input=arguments)
            self.assertEqual((reply["result"][0], reply["output"]), (status, "after\n"), reply)
            self.assertIn(error, reply["result"][2])
        for code in "while True: pass", "import time; time.sleep(50)":
            error = plain_node().client.error("python('-c', input, timeout=0.3)", input=code, session=self.session)
            self.assertEqual(error["name"], "TimeoutExpired", error)

    def test_concurrent_scripts_do_not_mix(self):
        code = """
            script = "import sys, time; time.sleep(0.1 / int(sys.argv[1])); print(sys.argv[1], end='')"
            await asyncio.gather(*(asyncio.to_thread(python, "-c", script, number) for number in "123"))
        """
        self.assertEqual(self.result(code), [[0, number, ""] for number in "123"])

    def test_a_script_can_wait_durably_or_be_abandoned(self):
        client = plain_node().client
        task = client.task("python('-c', 'import os; print(signal(\"go\"), os.getcwd())', cwd='/tmp')", session=self.session)
        task.waiting("signals")
        task.signal("go", 1)
        self.assertEqual(task.result(), [0, "1 /tmp\n", ""])
        error = client.error("python('-c', 'import asyncio; asyncio.run(asyncio.Event().wait())', cwd='/tmp')", session=self.session)
        self.assertEqual(error["code"], "never_settles")
        self.assertEqual(self.cell("await asyncio.sleep(0); print(os.getcwd())")["output"], "/workspace\n")

    def test_shell_lines(self):
        line = "cd /tmp && A=1 python -c 'import os; print(os.environ[\"A\"]); exit(1)' > out && pip || python -m json.tool < out"
        self.assertEqual(self.result("subprocess.getstatusoutput(input)", input=line), [0, "1"])
