"""Generated shell escapes and magic commands have the same outcome in a session as in a native Jupyter kernel."""

import json
import random
import re
import tempfile
from pathlib import Path

from .fixtures import IS_SOAK, SEED, PythonTest, plain_node, unique
from .jupyter import run_in_session, run_natively

NOTEBOOK = {
    "nbformat": 4,
    "nbformat_minor": 4,
    "metadata": {},
    "cells": [
        {"cell_type": "markdown", "metadata": {}, "source": ["# Title"]},
        *(
            {"cell_type": "code", "metadata": {}, "execution_count": None, "outputs": [], "source": source}
            for source in (["from_book = i + 1\n", "from_book"], "%%writefile book.txt\ntext", ["%env BOOK={from_book}\n", "print(7)"])
        ),
    ],
}
FILES = {
    "a.csv": "b 10\na 9\nC 100\n",
    "my data.csv": "x\n",
    "sub/inner.txt": "",
    "script.py": "import sys\nprint(__name__, sys.argv)\ndefined = len(sys.argv)\ndef current():\n    return globals().get('i')\n",
    "failing.py": "before_error = 1\n1 / 0\n",
    "book.ipynb": json.dumps(NOTEBOOK),
    "steps.ipy": "%env STEP=1\nstep = 2\n",
}
VARIABLES = "import os, numpy as np\ni, f, d, ratio, é = 1, 'my data.csv', {'k': [1, 2]}, 1.256, 3\narray = np.zeros(1)\n"
SHELL_PIECES = [
    *("{i}", "$i", "{f}", "'{f}'", '"{f}"', '"$f"', "'$f'", "{i + 1}", "{d['k'][0:1]}", "{f!r}", "{ i }", "$é", "{{i}}", "'{{print $i}}'"),
    *(
        "${i}",
        "$1",
        "$unset",
        "{missing}",
        "{}",
        "{ratio:.1f}",
        "$ratio.real",
        "$f.bak",
        "'{print $2}'",
        "a",
        "-",
        "{1 / 0}",
        "x$i",
        "\\$i",
    ),
]
# A shell would replace `$$` by its process id, and fail on the others.
PIECES = [*SHELL_PIECES, "$$i", "$$", "$$$i", "'$$2'", "'", "{", "}", "$", "#", "(", '"""']
WRAPPERS = ["{}", "if i:\n    {}", "for i in 1, 2:\n    {}\ni = 1", "def g(i, f='local'):\n    {}\ng(5)", "s = '''\n!no\n'''\n{}"]
# These run without a shell too.
MAGICS = [
    *("%ls *.csv", "%ls sub", "%ls sub a.csv", "%ls -a sub", "ls sub", "pwd", "%cat a.csv", "!cat *.csv | tail -2", "!ls 'my d'*"),
    *(
        "%cd sub\n%cd -",
        "%cd -q sub\nhere = %pwd\n%cd ..\nhere",
        "%mkdir made\nos.rmdir('made')",
        "!grep -i c a.csv",
        "!head -2 a.csv",
        "!cat a.csv | grep -v 10",
    ),
    *("%env A=b c", "%env A b c", "%env A = {i}\n%env A", "%env A b=c", "%env UNSET", "%set_env A=='b'", "%pwd # comment"),
    *(
        "%reset -f array\n'array' in globals(), i",
        "%%capture\n%reset -f in",
        "_hidden = 1\n%reset -f\n'_hidden' in globals(), 'i' in globals()",
    ),
    *("%reset -x", "%who_ls float ndarray", "%who_ls complex", "%cd -x", "%who float ndarray", "%whos float", "%run script.py #a # b"),
    *("%run script", "%run script.py -i 'a b' {i}", "%run script.py *.txt a.c*", "%run -n script.py", "%run -m script -n\ndefined"),
    *(
        "%run -i script.py\ni = 8\ncurrent()",
        "%run script.py\ncurrent(), defined",
        "try:\n    %run failing.py\nexcept ZeroDivisionError: pass",
        "%run missing.py",
        "%run -z script.py",
    ),
    *("%run book.ipynb\nos.remove('book.txt')\nfrom_book", "%run steps.ipy\nstep"),
    *("%%writefile a.txt b.txt\n1", "%%writefile -x a.txt\n1", "%%time 1\n2", "%%capture one two\n1"),
    *("%%writefile 'w#{i}.out'\n  it's {i}\n\n", "%%writefile w#1.out -a\n%time", "%%writefile w#1.out\n!x"),
    *("%%capture kept\nprint(1)\n!cat a.csv\n2", "%%capture --no-stdout kept\nprint(1)", "%%capture --no-display\nprint(1)\n2"),
    *("r = %timeit -q -o -n2 -r 3 i + 1\nr.loops, r.repeat, len(r.timings)", "r = %timeit -n1 -q -o -p 2 i\nlen(r.all_runs)"),
    *("first, *rest = !cat a.csv\nrest", "d['k'] = !cat a.csv\nd", "!!cat a.csv", "lines: list = !cat \\\n  a.csv\nlines.n, lines.s"),
    "lines = !cat a.csv\nlines.grep('c'), lines.grep('a', prune=True), lines.fields(1, 0), lines.sort(1, nums=True), lines.fields()",
    *("f(a=\n!ls)", "print('a=!b')\n%cd -q .", "(7\n%i)"),
]
SHELL_MAGICS = [
    "!echo 1 > 'new {f}'\nos.remove('new my data.csv')",
    "!echo aa bb | awk '{{print $$2}}'",
    "!echo a b c | awk '{for (i = 2; i <= 3; i++) printf $i}'; echo",
    "!echo out; echo error >&2; exit 3\n_exit_code",
    "lines = !printf 'a\\n\\n'; echo b >&2; echo\nlines",
    "%%bash -s {i} '{f}'\necho \"$2\" $1 {i}",
    "%%bash --out out --err err --no-raise-error\necho 1; echo 2 >&2; false",
    *("!echo -e 'a\\tb'; echo 'c\\td'", "!cat missing &>/dev/null; echo $?", "!echo {{1..3}} a.{{csv,txt}}"),
    *("lines = ![[ a ]] && echo b\nlines", "!true\nlines = !exit 1\n_exit_code", "%%sh\necho 'a\\tb'"),
    "%%bash -e\nfalse\necho continued",
    "%cp a.csv copy\n%mv copy moved\n%cat moved\n%rm moved",
]
INSPECTION = "[globals().get(name) for name in ('out', 'err', 'before_error')], str(globals().get('kept')).split(), os.listdir('sub')"


def generate(generator, count, has_shell):
    def text(pieces):
        return "".join(piece + generator.choice(["", " ", " "]) for piece in generator.choices(pieces, k=generator.randint(1, 4)))

    commands = [f"%env A={text(PIECES)}" for _ in range(count)]
    if has_shell:
        commands += [f"!printf '[%s]' {text(SHELL_PIECES)}; echo" for _ in range(count // 3)]
    cells = [generator.choice(WRAPPERS).replace("{}", command) for command in commands] + MAGICS + (SHELL_MAGICS if has_shell else [])
    generator.shuffle(cells)
    return cells


def comparable(source, outcome):
    """The two have their own classes for errors. On Jupyter's terminal, `ls` has colours, columns and quotes."""
    if outcome["error"]:
        return "an error"
    is_listing = re.match(r"[%!]?ls ", source)
    return re.sub(r"\x1b\[[\d;]*m|'", "", outcome["output"]).split() if is_listing else outcome["output"], outcome["result"]


class IPythonComparison(PythonTest):
    def compare(self, client, has_shell):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in FILES.items():
            (directory / name).parent.mkdir(exist_ok=True)
            (directory / name).write_text(text)
        cells = []
        for cell in generate(random.Random(f"{SEED} {has_shell}"), 600 if IS_SOAK else 60, has_shell):
            cells += [cell, VARIABLES + INSPECTION] if cell in MAGICS or cell in SHELL_MAGICS else [cell]
        cells = [VARIABLES, *cells, "open('w#1.out').read()"]
        session = unique()
        client.result("", session=session, files=FILES)
        differences = []
        for source, expected in zip(cells, run_natively(cells, directory), strict=True):
            actual, reply = run_in_session(client, session, source)
            if comparable(source, actual) != comparable(source, expected):
                differences.append(f"{source!r}\n  native {expected}\n  ours   {actual} {reply.get('error', {}).get('message', '')}")
        self.assertEqual(len(differences), 0, "\n".join([f"seed {SEED}", *differences[:10]]))
        print(f"seed {SEED}: {len(cells)} cells agree with IPython", flush=True)

    def test_with_shell_commands(self):
        self.compare(self.alice, has_shell=True)

    def test_without_shell_commands(self):
        self.compare(plain_node().client, has_shell=False)


class Differences(PythonTest):
    def test_what_has_no_effect_warns(self):
        for code, text in [
            ("%config InteractiveShell.ast_node_interactivity = 'all'", "no effect"),
            ("%load_ext dotenv", "no effect"),
            ("f = 1\n%env A='{print $1}' {f}", "No variable was replaced"),
            ("%pip list --outdated", "--outdated"),
        ]:
            self.assertIn(text, " ".join(plain_node().client.run(code).get("warnings", [])), code)
        for code in "%config InlineBackend.figure_format = 'retina'", "%load_ext autoreload", "i = 1\n%env A='{for (;;) print $i}'":
            self.assertEqual(plain_node().client.run(code).get("warnings", []), [], code)

    def test_pip_can_be_redirected(self):
        reply = plain_node().client.run("%pip freeze > r.txt\n%pip list | grep -i ^NUMPY\n'pandas==' in open('r.txt').read()")
        self.assertEqual((reply["output"].split()[::2], reply["result"]), (["numpy"], True))
