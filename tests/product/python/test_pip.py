"""pip's options and a script's metadata are obeyed as by the real pip, or refused."""

import hashlib
import io
import json
import re
import shlex
import subprocess
import tempfile
import unittest
import zipfile
from pathlib import Path

from tests.harness.python_runtime import RuntimeServer

from .fixtures import PythonNode, unique
from .references import native_programs

WHEELS = {
    "a_top-1": ["a-base"],
    "a_top-2": ["a-base>=2", "a-more; extra == 'all'"],
    "a_top-3rc1": [],
    "a_base-1": [],
    "a_base-2": [],
    "a_more-1": [],
}
# Arguments, and the text of r.txt, in which `#WHEEL` stands for a wheel's `--hash` option.
CASES = [
    ("-r r.txt", "a-top==1 #a_top-1\na-base==1 \\\n  #a_base-2 \\\n  #a_base-1"),
    ("-r r.txt", "a-top==1 #a_top-1\na-base==1 #a_base-2"),
    ("-r r.txt", "a-top==1 #a_top-1"),
    ("-r r.txt --no-deps", "a-top==1 #a_top-1"),
    ("-r r.txt", "a-base>=2 #a_base-2"),
    ("-r r.txt a-more", "a-base==2 #a_base-2"),
    ("-r r.txt", "a-base==2 #a_base-2\na-more==1; python_version < '3'"),
    ("--require-hashes a-base==1", ""),
    ("a-top -c r.txt", "a-base<2\na-more==1"),
    ("a-top==2 -c r.txt", "a-base<2"),
    ("a-top[all]", ""),
    ("--no-dep a-top", ""),
    ("--pre a-top", ""),
    ("-r r.txt", "--pre\na-top"),
    ("-U --no-cache-dir --timeout 5 a-top", ""),
    ("--frobnicate a-top", ""),
]


def wheel(name, version, requires):
    metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\nProvides-Extra: all\n"
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        archive.writestr(f"{name}/__init__.py", f"VERSION = {version!r}\n")
        archive.writestr(f"{name}-{version}.dist-info/METADATA", metadata + "".join(f"Requires-Dist: {line}\n" for line in requires))
        archive.writestr(f"{name}-{version}.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
    return content.getvalue()


class Pip(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.source = cls.enterClassContext(RuntimeServer())
        for key, requires in WHEELS.items():
            cls.source.files[f"/files/{key}-py3-none-any.whl"] = wheel(*key.split("-"), requires)
        node = PythonNode(source=cls.source)
        node.configure(["a-*", "packag*"], source=cls.source)
        cls.client = cls.enterClassContext(node).client

    def with_hashes(self, text):
        def option(match):
            return f"--hash=sha256:{hashlib.sha256(self.source.files[f'/files/{match[1]}-py3-none-any.whl']).hexdigest()}"

        return re.sub(r"#(\S+)", option, text)

    def native_choice(self, arguments, text):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "r.txt").write_text(text)
        options = "--isolated", "--no-cache-dir", "--disable-pip-version-check", "--dry-run", "-q", "--report=-"
        command = [native_programs() / "python", "-m", "pip", "install", *options, "-i", self.source.index_url, *shlex.split(arguments)]
        done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=300)
        chosen = [entry["metadata"] for entry in json.loads(done.stdout)["install"]] if done.returncode == 0 else []
        return [min(done.returncode, 1), sorted(f"{fields['name'].replace('_', '-')}=={fields['version']}" for fields in chosen)]

    def test_the_same_wheels_are_chosen_as_by_pip(self):
        code = """
import pip, shlex, micropip
status = pip.main(["install", *shlex.split(input)])
[status, sorted(f"{name}=={version}" for name, version in micropip.list().items() if name[:2] == "a-")]"""
        for arguments, text in CASES:
            with self.subTest(arguments=arguments, text=text):
                text = self.with_hashes(text)
                reply = self.client.run(code.replace("input", repr(arguments)), files={"r.txt": text})
                self.assertEqual(reply.get("result"), self.native_choice(arguments, text), reply)

    def test_an_import_does_not_get_around_a_hash(self):
        files = {"r.txt": "a-base==1 --hash=sha256:00"}
        error = self.client.error("%pip install -r r.txt\nimport a_base", files=files)
        self.assertIn("not among those given with --hash", error["message"])
        self.assertEqual(self.client.result("%pip install -r r.txt\n%pip install a-base\nimport a_base; a_base.VERSION", files=files), "2")

    def test_what_cannot_be_obeyed_is_refused(self):
        for code, cause in [
            ("%pip install --no-index a-base", "--no-index is not supported"),
            ("%pip install --no-binary :all: a-base", "--no-binary is not supported"),
            ("%pip install --upgrade-strategy eager a-base", "--upgrade-strategy in this form"),
            ("%env PIP_INDEX_URL=http://localhost/\n%pip install a-base", "PIP_INDEX_URL is not supported"),
            ("%pip install a-base==1\n%pip install -U a-base", "omit --upgrade"),
        ]:
            self.assertIn(cause, str(self.client.run(code).get("warnings")), code)

    def test_variables_and_micropip(self):
        for code in [
            "%env PIP_CONSTRAINT=c.txt\n%pip install a-top",
            "import micropip\nawait micropip.install('a-top', constraints=['a-base<2'])",
        ]:
            self.assertEqual(self.client.result(f"{code}\nimport a_top; a_top.VERSION", files={"c.txt": "a-base<2"}), "1")
        start = "import micropip\nawait micropip.install('a-top', "
        self.assertNotIn("a-base", self.client.result(f"{start}deps=False)\nmicropip.list()"))
        self.assertIn("`index_urls` is not supported", self.client.error(f"{start}index_urls='http://localhost/')")["message"])

    def test_inline_script_metadata(self):
        script = '# /// script\n# requires-python = ">=3.9"\n# dependencies = [\n#   "a-base<2",\n# ]\n# ///\n'
        show = "import a_base; print(a_base.VERSION)\n"
        for code, output in [
            (script + show, "1"),
            ("!python s.py", "1"),
            ("%run s.py", "1"),
            (f"text = '''\n{script}'''\n{show}", "2"),
        ]:
            reply = self.client.run(code, files={"s.py": script + show})
            self.assertEqual(reply["output"].strip(), output, reply)
        self.assertIn("python<3.9 conflicts", self.client.error(script.replace(">=", "<"))["message"])
        session = unique()
        self.client.result(show, session=session)
        self.assertIn("which this session already has", self.client.error(script + show, session=session)["message"])
