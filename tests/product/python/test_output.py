"""Python and its child programs write to the output in order, and at once."""

from .fixtures import PythonTest

COUNTER = "import time; print('step', end=''); [time.sleep(0.1) for _ in range(10000)]"


class Output(PythonTest):
    def output(self, code, **fields):
        return self.alice.run(f"import os, subprocess, sys\n{code}", **fields)["output"]

    def test_streams_keep_their_order(self):
        code = (
            "print('a', end=''); print('b', file=sys.stderr); print('c', end=''); sys.stdout.buffer.write(b'\\xc3'); os.write(1, b'\\xa9')"
        )
        self.assertEqual(self.output(code), "a[ERROR] b\ncé\n")

    def test_an_unfinished_line_survives_the_end_of_the_interpreter(self):
        self.assertEqual(self.output("print('begun', end=''); os._exit(1)"), "begun\n")

    def test_a_timeout_keeps_what_was_written(self):
        for code in [
            "print('step', end='')\nwhile True: pass",
            "os.system('printf step; sleep 1000')",
            f'subprocess.run(["python3", "-c", "{COUNTER}"])',
            f'subprocess.run([sys.executable, "-c", "{COUNTER}"])',
            f'!python -c "{COUNTER}"',
        ]:
            self.assertEqual(self.output(code, timeout_ms=5000), "step\n", code)

    def test_programs_keep_their_order_and_their_redirections(self):
        for code, expected in [
            ("print(1, end=''); os.system('printf 2'); print(3)", "123\n"),
            ("subprocess.run([sys.executable, '-c', 'import os; os.write(2, b\"a\"); os.write(1, b\"b\")'])", "[ERROR] ab\n"),
            ("!echo a; python -c 'print(1)' | tr 1 b; python -c 'print(2)' > f; cat f; python -c 'print(3)'", "a\nb\n2\n3\n"),
            ("print(subprocess.run([sys.executable, '-c', 'import os; os.system(\"echo a\")'], capture_output=True).stdout)", "b'a\\n'\n"),
            (
                "import contextlib, io\nwith contextlib.redirect_stdout(io.StringIO()) as f: os.system('echo a')\nprint([f.getvalue()])",
                "['a\\n']\n",
            ),
        ]:
            self.assertEqual(self.output(code), expected, code)
