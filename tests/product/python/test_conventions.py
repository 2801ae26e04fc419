"""Figures, paths, PDFs, requirement files and `exec` follow what users know from CPython and other code interpreters."""

import base64
import json
import re
import subprocess
import tempfile
from pathlib import Path

from tests.harness.python_runtime import runtime_directory
from tests.harness.testbed import Node

from .client import Client
from .fixtures import PythonNode, plain_node, program, unique
from .jupyter import native_python
from .references import output_of
from .test_habits import HabitTest

PLOT = "import matplotlib, matplotlib.pyplot as plt\n"
IS_DRAWN = "\nfrom PIL import Image\nlen(Image.open('a.png').getcolors(1 << 24)) > 1"
ENCRYPT = """
import pypdf
for algorithm in "AES-128", "AES-256-R5", "AES-256":
    writer = pypdf.PdfWriter()
    writer.add_blank_page(9, 9)
    writer.add_metadata({"/Title": "sixteen letters!"})
    writer.add_attachment("a", b"contents" * 99)
    writer.encrypt("", "owner", algorithm=algorithm)
    writer.write(f"{algorithm}.pdf")
"""
DECRYPT = """
import glob, pypdf
texts = [[reader.metadata.title, reader.attachments["a"][0].decode()] for reader in map(pypdf.PdfReader, glob.glob("*.pdf"))]
assert texts == [["sixteen letters!", "contents" * 99]] * 3, texts
"""


class Figures(HabitTest):
    def test_show_keeps_the_figure_where_it_does_natively(self):
        for code in [
            "plt.plot([1, 2]); plt.show(block=False); plt.savefig('a.png')",
            "matplotlib.use('Agg'); plt.plot([1, 2]); plt.show(); plt.savefig('a.png')",
            "plt.switch_backend('agg'); plt.plot([1, 2]); plt.show(); plt.show(); plt.savefig('a.png')",
            "%matplotlib agg\nplt.plot([1, 2]); plt.show(); plt.savefig('a.png')",
            "!python -c \"import matplotlib.pyplot as p; p.plot([1, 2]); p.show(); p.savefig('a.png')\"",
        ]:
            reply = plain_node().client.run(PLOT + code + IS_DRAWN)
            self.assertEqual(
                (reply["result"], "picture" in reply, reply.get("pictures"), reply.get("warnings")), (True, True, None, None), code
            )

    def test_a_kept_figure_is_shown_again_only_after_a_change(self):
        loop = "matplotlib.use('Agg')\nfor n in range(3): plt.figure(); plt.plot([0, n]); plt.show()\n"
        for ending, count in ("", 3), ("plt.title('a')", 4), ("plt.title('a'); plt.gcf().canvas.draw()", 4):
            self.assertEqual(len(plain_node().client.run(PLOT + loop + ending)["pictures"]), count, ending)

    def test_saving_an_empty_figure_warns(self):
        self.cell(PLOT + "!python -c \"import matplotlib; matplotlib.use('Agg')\"")
        for code in (
            "plt.show(); plt.savefig('a.png')",
            "plt.show(); plt.title('a'); plt.savefig('a.pdf')",
            "plt.clf(); plt.savefig('a.svg')",
        ):
            self.assertIn("empty figure", self.cell(f"plt.plot([1, 2]); {code}")["warnings"][0], code)
        self.assertNotIn("warnings", self.cell("plt.text(0, 0, 'a'); plt.savefig('a.png'); plt.figure()"))


class Paths(HabitTest):
    def test_the_data_directory_is_the_workspace_for_commands_and_requests(self):
        with PythonNode("--allow-commands=true") as node:
            code = "!cp /mnt/data/a /mnt/data/b\nopen('/mnt/data/b').read()"
            reply = node.client.run(code, files={"/mnt/data/a": "text"}, return_files=["/mnt/data/b"], session=self.session)
            self.assertEqual((reply.get("result"), list(reply["files"]), reply.get("warnings")), ("text", ["b"], None), reply)
            for line in "cat /home/user/a", "echo 1 >~/c", "ls ~", "cat $HOME/a", "cat {__import__('os').path.expanduser('~/a')}":
                self.assertIn("another directory", " ".join(node.client.run(f"!{line}", session=self.session)["warnings"]), line)
            self.assertNotIn("warnings", node.client.run("!echo a | awk '$1 ~ /a/'"))

    def test_the_data_directory_is_refused_where_it_is_not_the_workspace(self):
        for client, language in (self.alice, "python"), (plain_node().client, "javascript"):
            for field, value in ("files", {"/mnt/data/a": ""}), ("return_files", ["/mnt/data"]):
                for route in "/api/exec", "/api/tasks":
                    status, problem = client.send(route, {"language": language, "code": "1", field: value})
                    self.assertEqual((status, problem["field"]), (400, field), problem)
        self.assertIn("No such file", self.alice.run("!ls /mnt/data")["output"])

    def test_a_missing_file_names_its_look_alike(self):
        for stored, typed in [
            ("cafe\u0301.csv", "caf\xe9.csv"),
            ("9.41\u202fAM.png", "9.41 AM.png"),
            ("Data/Q1.csv", "/workspace/data/q1.CSV"),
            ("Ann\u2019s.txt", "Ann's.txt"),
            ("\u200ba .txt ", "a .txt"),
        ]:
            message = plain_node().client.error("open(input)", input=typed, files={stored: ""})["message"]
            self.assertIn(ascii(stored)[1:], message)
            error = plain_node().client.error("require('fs').readFileSync(input)", input=typed, files={stored: ""}, language="javascript")
            self.assertIn(json.dumps(stored)[1:], error["hint"])
        self.assertNotIn("similar", plain_node().client.error("open('b')", files={"a": ""})["message"])

    def test_changed_files_include_the_latest(self):
        script = "mkdir -p z/z; for n in $(seq 25); do echo >$n; done; sleep 0.05; echo >z/z/report; "
        script += "for n in $(seq 9); do touch -d 2001-01-01 z/z/s$n; done"
        code = "import os\nos.makedirs('z/z')\nfor name in [*range(25), 'z/z/report']: open(str(name), 'w').close()"
        for source, language in (code, "python"), (script, "bash"):
            paths = [file["path"] for file in self.alice.run(source, language=language, session=unique())["changed_files"]]
            self.assertEqual((len(paths), "z/z/report" in paths), (20, True), paths)


class Packages(HabitTest):
    def test_pypdf_has_the_aes_of_cryptography(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        output_of(native_python(), "-c", ENCRYPT, cwd=directory)
        self.cell(
            DECRYPT + ENCRYPT, files={file.name: {"base64": base64.b64encode(file.read_bytes()).decode()} for file in directory.iterdir()}
        )
        for file in directory.iterdir():
            file.write_bytes(plain_node().client.download(self.session, file.name))
        output_of(native_python(), "-c", DECRYPT, cwd=directory)

    def test_requirement_files_are_read_as_by_pip(self):
        for option, text, encoding in [
            ("-r ", "tabulate\r\n", "utf-16"),
            ("-qr ", "tabulate\n", "utf-32"),
            ("-r", "# coding: cp1252\ntabulate  # café\n", "cp1252"),
            ("--requirement=", "--no-deps\ntabulate \\\n  ==0.10.0\n  # via a\n", "utf-8"),
            ("-r ", "--only-binary :all:\n-r base.txt\n", "utf-8-sig"),
            ("-r ", "${NAME} >= 0.9 ; python_version > '3'", "utf-8"),
        ]:
            files = {"sub/r.txt": {"base64": base64.b64encode(text.encode(encoding)).decode()}, "sub/base.txt": "tabulate"}
            reply = plain_node().client.run(f"%env NAME=tabulate\n%pip install {option}sub/r.txt\n%pip freeze", files=files)
            self.assertIn("tabulate==", reply["output"], reply)
            self.assertEqual(reply.get("warnings", []), [], reply)

    def test_a_runtime_directory_offers_only_its_packages(self):
        node = Node(program(), "--stateless", "--config=config.toml")
        (node.directory / "config.toml").write_text(f'[python]\nruntime = "{runtime_directory()}"\npackages = ["*"]')
        with node:
            client = Client(node.port)
            request = {"jsonrpc": "2.0", "id": 1, "method": "tools/list"}
            _, tools = client.send("/mcp", request, headers={"Accept": "application/json, text/event-stream"})
            description = str(tools).partition("You can import")[2].partition("Save files")[0]
            for text in description, client.error("import _no_such_module")["message"]:
                self.assertIn("scipy", text)
                self.assertNotRegex(text, r"plotly|seaborn|statsmodels|pyarrow|any pure|match \*")
            self.assertRegex(node.log(), "not offered.*plotly")


class CommandLine(HabitTest):
    def exec(self, *arguments):
        environment = {"MCP_V8_URL": plain_node().url}
        return subprocess.run([program(), "exec", *arguments], cwd=self.directory, env=environment, capture_output=True, text=True)

    def setUp(self):
        super().setUp()
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_a_notebook_runs_with_its_modules(self):
        (self.directory / "helper.py").write_text("N = 1")
        for name, sources, language, status, text in [
            ("a {b}.ipynb", [["import helper\n", "n = helper.N"], "%%capture\nn += 1", "print(n)"], "python", 0, "2\n"),
            ("last.ipynb", ["'after'", "n = 6", "n * 707", ""], "python", 0, "4242"),
            ("quiet.ipynb", ["print('shown')", "'after';"], "python", 0, "shown"),
            ("N.IPYNB", ["1", "1 / 0", "print('after')"], "python", 1, "cell 2"),
            ("r.ipynb", ["1"], "R", 1, "only Python"),
        ]:
            cells = [{"cell_type": "markdown", "source": "# a"}, *({"cell_type": "code", "source": source} for source in sources)]
            (self.directory / name).write_text(json.dumps({"cells": cells, "metadata": {"kernelspec": {"language": language}}}))
            done = self.exec(name)
            self.assertEqual((done.returncode, text in done.stdout + done.stderr, "after" in done.stdout), (status, True, False), done)

    def test_mistakes_are_usage_errors(self):
        (self.directory / "s.py").write_text("")
        (self.directory / "n.ipynb").write_text("{}")
        for arguments, text in (["s.py", "x"], "--input"), (["n.ipynb"], "not a Jupyter notebook"), (["M.PY"], "does not exist"):
            done = self.exec(*arguments)
            self.assertEqual((done.returncode, text in done.stderr), (2, True), done)


class Options(HabitTest):
    def test_an_unknown_option_of_a_tool_call_warns_once(self):
        code = "for (const n of [1, 2]) await tools.shop.read_item({item_id: 'a'}, {timeout: n, raw: true});"
        code += "await searchTools('a', {max: 1}); 0"
        output = self.alice.run(code, language="javascript")["output"]
        self.assertEqual(re.findall("no option `(.*)`", output), ["timeout", "max"], output)

    def test_an_unknown_option_of_javascript_is_not_ignored(self):
        for key in "timeout_ms", "timeoutMs", "deadline", "abortSignal", "Schema":
            task = plain_node().client.task(f"await signal('a', {{{key}: 100}})", language="javascript").end()
            self.assertIn(f"no option `{key}`", task["report"]["error"]["message"], task)
        task = plain_node().client.task("await signal('a', {note: 1})", language="javascript")
        task.waiting("parked")
        task.signal("a", 1)
        self.assertIn("[WARN] signal: there is no option `note`", task.end()["report"]["output"])
