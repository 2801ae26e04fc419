"""The node compiles each wheel once, and later imports use that bytecode."""

import io
import random
import re
import subprocess
import unittest
import zipfile
import zlib

from tests.harness.python_runtime import RuntimeServer

from .fixtures import IS_SOAK, PythonNode, program, unique

SHOP = """
def price(count):
    '''The total.'''
    return 12 / count
"""
MODULES = {
    "__init__.py": SHOP,
    "later.py": "VALUE = 'later'\r\n",
    "noisy.py": "PATTERN = '\\d'\n",
    "broken.py": "def (\n",
    # These have the same CRC and size.
    "left.py": "VALUE = 'plumless'",
    "right.py": "VALUE = 'buckeroo'",
    "latin.py": "# coding: latin-1\nVALUE = 'é'\n".encode("latin-1"),
}
# `compiled` lists the library files that the session has compiled itself.
WATCH = """
import sys
compiled = []
sys.addaudithook(lambda event, args: event == "compile" and str(args[1]).startswith("/lib/") and compiled.append(args[1].split("/")[-1]))
"""


def publish(source, name, modules, version="1"):
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as wheel:
        for path, text in modules.items():
            wheel.writestr(f"{name}/{path}", text)
        wheel.writestr(f"{name}-{version}.dist-info/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
    source.files[f"/files/{name}-{version}-py3-none-any.whl"] = content.getvalue()


def compilations(node, file):
    return len(re.findall(f"compiled a Python package.*{file}", node.log()))


def await_bytecode(node, file):
    node.wait_until(f"the bytecode of {file}", lambda: compilations(node, file), interval_secs=0.5)


def start_node(enter, source, *flags):
    node = PythonNode(*flags, source=source)
    node.configure(["shop*"], source=source)
    return enter(node)


class Bytecode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.source = cls.enterClassContext(RuntimeServer())
        publish(cls.source, "shop", MODULES)
        cls.node = start_node(cls.enterClassContext, cls.source)
        cls.client = cls.node.client
        cls.first = cls.client.result(WATCH + "import shop\ncompiled", session="first")
        await_bytecode(cls.node, "shop-1")

    def test_only_the_first_import_compiles(self):
        self.assertEqual(self.first, ["__init__.py"])
        code = WATCH + "import shop.later, shop.latin\n[compiled, shop.price(4), shop.later.VALUE, shop.latin.VALUE]"
        for fields in {}, {"session": unique()}:
            self.assertEqual(self.client.result(code, **fields), [[], 3, "later", "é"])
        self.assertEqual(self.client.result("import shop.later\ncompiled", session="first"), ["__init__.py"])
        self.assertEqual(compilations(self.node, "shop-1"), 1)

    def test_the_standard_library_is_compiled_too(self):
        code = WATCH + "import colorsys, inspect\nnames = compiled[:]\n[names, inspect.getsourcelines(colorsys.rgb_to_yiq)[0][0]]"
        self.client.result(code)
        await_bytecode(self.node, "python_stdlib.zip")
        self.assertEqual(self.client.result(code), [[], "def rgb_to_yiq(r, g, b):\n"])
        # Its bundle has several packs.
        code = "import bz2, calendar, email.parser, imaplib, pydoc, tarfile, wave, xml.dom.minidom, zipapp, zoneinfo\n"
        glue = "[name for name in compiled if not os.path.exists(f'{sys.modules['_mcp_v8'].__path__[0]}/{name}')]"
        self.assertEqual(self.client.result(f"{WATCH}{code}import os\n{glue}"), [])

    def test_tracebacks_and_sources_are_unchanged(self):
        stack = self.client.error("import shop\nshop.price(0)")["stack"]
        self.assertIn('site-packages/shop/__init__.py", line 4, in price\n    return 12 / count\n           ~~~^~~~~~~', stack)
        code = "import inspect, shop\n[inspect.getsource(shop.price), shop.price.__doc__, shop.price.__code__.co_filename == shop.__file__]"
        self.assertEqual(self.client.result(code), [SHOP.lstrip(), "The total.", True])

    def test_errors_and_warnings_of_the_compiler_reach_every_import(self):
        self.assertIn("invalid escape sequence", self.client.run("import shop.noisy")["output"])
        error = self.client.error("import shop.broken")
        self.assertEqual(error["name"], "SyntaxError")
        self.assertIn("broken.py", error["stack"])
        self.assertNotIn("_mcp_v8", error["stack"])

    def test_an_edit_applies_to_its_own_session_only(self):
        prepare = "import os, pathlib, shop\nos.chdir(shop.__path__[0])\ntext = b\"VALUE = 'LATER'\\r\\n\"\n"
        for edit, expected in [
            ("with open('later.py', 'r+b') as file: file.write(text)", "LATER"),
            ("os.remove('later.py'); pathlib.Path('later.py').write_bytes(text)", "LATER"),
            ("os.replace('latin.py', 'later.py')", "é"),
            ("os.remove('later.py'); os.symlink('latin.py', 'later.py')", "é"),
            ("os.truncate('later.py', 0)", None),
        ]:
            with self.subTest(edit):
                self.assertEqual(self.client.result(f"{prepare}{edit}\nimport shop.later\nvars(shop.later).get('VALUE')"), expected)
        self.assertEqual(self.client.result("import shop.later\nshop.later.VALUE"), "later")

    def test_sources_with_the_same_checksum_keep_their_own_code(self):
        self.assertEqual(zlib.crc32(MODULES["left.py"].encode()), zlib.crc32(MODULES["right.py"].encode()))
        self.assertEqual(self.client.result("from shop import left, right\n[left.VALUE, right.VALUE]"), ["plumless", "buckeroo"])

    def test_bytecode_comes_from_the_wheel_and_not_from_a_run(self):
        publish(self.source, "shop_edited", {"__init__.py": "VALUE = 'published'", "untouched.py": "pass"})
        code = """
%pip install shop-edited
import importlib.util, pathlib, _mcp_v8_core
pathlib.Path(importlib.util.find_spec("shop_edited").origin).write_text("VALUE = 'edited'")
import shop_edited.untouched
_mcp_v8_core.submit_bytecode(1024, 64)"""
        self.assertIn("only the node compiles packages", self.client.error(code)["message"])
        await_bytecode(self.node, "shop_edited-1")
        self.assertEqual(self.client.result(WATCH + "import shop_edited\n[compiled, shop_edited.VALUE]"), [[], "published"])

    def test_each_version_has_its_own_bytecode(self):
        for version in "1", "2":
            publish(self.source, "shop_versions", {"__init__.py": f"VALUE = {version}"}, version)
        for version in "1", "2":
            code = f"%pip install shop-versions=={version}\n{WATCH}import shop_versions\n[compiled, shop_versions.VALUE]"
            self.assertEqual(self.client.result(code), [["__init__.py"], int(version)])
            await_bytecode(self.node, f"shop_versions-{version}")
            self.assertEqual(self.client.result(code), [[], int(version)])

    def test_a_session_keeps_its_bytecode_and_its_list_of_packages(self):
        session = unique()
        self.client.result(WATCH + "import shop", session=session)
        self.assertEqual(*(self.client.call(f"/api/sessions/{name}/packages")["packages"] for name in ("first", session)))
        export = self.node.directory / "export"
        self.node.cli("session", "export", session, export, "--url", self.node.url)
        with PythonNode("--packages-cache-mb=0") as other:
            other.cli("session", "import", export, "copy", "--url", other.url)
            self.assertEqual(other.client.result("import shop.later\n[compiled, shop.later.VALUE]", session="copy"), [[], "later"])


class Faults(unittest.TestCase):
    def setUp(self):
        self.source = self.enterContext(RuntimeServer())
        publish(self.source, "shop", MODULES)

    def test_bytecode_is_bounded_and_survives_a_restart(self):
        # Each module has 200 KB that do not compress, and a bundle may have an eighth of the cache.
        publish(self.source, "shop_large", {f"m{index}.py": f"VALUE = {random.Random(index).randbytes(200_000)}" for index in range(12)})
        node = start_node(self.enterContext, self.source, "--packages-cache-mb=16")
        code = WATCH + "import shop_large.m0, shop_large.m11\n[compiled, len(shop_large.m11.VALUE)]"
        self.assertEqual(node.client.result(code), [["m0.py", "m11.py"], 200_000])
        node.wait_until("the cluster's copy of both", lambda: node.log().count("stored a package in the cluster") == 2, interval_secs=0.5)
        # The compiler's process is still waiting for another job.
        self.assertEqual(node.stop(), 0)
        node.restart()
        self.assertEqual(node.client.result(code), [["m11.py"], 200_000])
        self.assertEqual(compilations(node, "shop_large"), 1)

    def test_a_wheel_that_exhausts_the_compilers_memory_affects_no_other(self):
        # The syntax tree takes more than the run's memory.
        publish(self.source, "shop_huge", {"__init__.py": "VALUE = 1", "table.py": "x = [" + "[a]," * 1_000_000 + "]"})
        node = start_node(self.enterContext, self.source, "--memory-mb=256", "--memory-mb-max=256")
        self.assertEqual(node.client.result("import shop_huge, shop\nshop_huge.VALUE"), 1)
        await_bytecode(node, "shop-1")
        code = WATCH + "import shop\nnames = compiled[:]\nimport shop_huge\n[names, shop_huge.VALUE]"
        self.assertEqual(node.client.result(code), [[], 1])

    # This loads the interpreter three times.
    if IS_SOAK:

        def test_a_replay_gets_the_bytecode_of_the_original_run(self):
            node = start_node(self.enterContext, self.source)
            code = WATCH + "import shop\ncompiled"
            self.assertEqual(node.client.result(code, session="early"), ["__init__.py"])
            await_bytecode(node, "shop-1")
            self.assertEqual(node.client.result(code, session="late"), [])
            self.assertEqual(node.stop(), 0)
            engine = node.directory / "other.engine"
            subprocess.run([program(), "engine", "--v8-flags=--no-opt", "--save", engine], check=True, capture_output=True)
            node.flags += [f"--engine-file={engine}", "--packages-kept-mb=0"]
            node.restart()
            for session, expected in ("early", ["__init__.py"]), ("late", []):
                node.cli("session", "migrate", session, "--force", "--url", node.url)
                self.assertEqual(node.client.result("compiled", session=session), expected)
