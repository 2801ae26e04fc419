"""Different names of files and tools never become equal in Python."""

import os
import sys
from textwrap import dedent

from tests.harness.testbed import ROOT

from . import fixtures
from .test_files import ERRNO


class Names(fixtures.PythonTest):
    def test_paths_that_are_not_utf8_are_refused(self):
        reply = self.alice.run(ERRNO + dedent(r"""
            import io, shutil, subprocess, tarfile
            archive = io.BytesIO()
            with tarfile.open(fileobj=archive, mode="w", format=tarfile.GNU_FORMAT, encoding="gbk") as tar:
                for name in "北京.csv", "上海.csv", "广州.csv":
                    tar.addfile(tarfile.TarInfo(name))
            def extract(**options):
                tarfile.open(fileobj=io.BytesIO(archive.getvalue()), **options).extractall()
            open("a", "w").close()
            errors = {errno_of(extract)}
            for name in b"M\xfc", "M\udcf6ller with a longer name", "/var/cache/\udcfc", b"\xc0\xaf", b"\xed\xa0\xbd":
                errors |= {errno_of(open, name, "w"), errno_of(os.mkdir, name), errno_of(os.rename, "a", name), errno_of(os.stat, name)}
                errors |= {errno_of(os.symlink, name, "link"), errno_of(shutil.copy, "a", name), errno_of(subprocess.run, ["touch", name])}
                assert not os.path.exists(name)
            extract(encoding="gbk")
            for name in "customer numbers.csv", "\ufeffcustomer numbers.csv":
                open(name, "x").close()
            [list(errors), sorted(os.listdir())]
        """), session=self.session)
        names = ["a", "customer numbers.csv", "上海.csv", "北京.csv", "广州.csv", "\ufeffcustomer numbers.csv"]
        self.assertEqual(reply.get("result"), [["EILSEQ"], names], reply)
        self.assertIn("real encoding", reply["warnings"][0])

    def test_listing_a_mount_names_what_it_omits(self):
        directory = fixtures.shared_node().readonly_mount / self.session
        directory.mkdir()
        for name in b"M\xfcller.csv", b"plain.csv":
            (directory / os.fsdecode(name)).touch()
        reply = self.alice.run(f"import glob; glob.glob('*.csv', root_dir='/mnt/readonly/{self.session}')")
        self.assertEqual(reply["result"], ["plain.csv"])
        self.assertIn(r"M\xFCller.csv", reply["warnings"][0])

    def test_tools_with_similar_names_stay_apart(self):
        tools = {"s": ["a-b", "a_b", "x__both", "x__outer"], "s__x": ["both", "inner"]}
        config = "".join(
            f"[mcp_servers.{server}]\ncommand = '{sys.executable}'\nargs = {[f'{ROOT}/tests/harness/mcp_servers/server.py', '.', *names]}\n"
            for server, names in tools.items()
        )
        with fixtures.PythonNode(config=config) as node:
            for flat, name in ("inner", "inner"), ("outer", "x__outer"):
                self.assertIn(name, node.client.result(f"tools.mcp__s__x__{flat}()['content'][0]['text']"))
            self.assertIn("fits several tools", node.client.error("tools.mcp__s__x__both()")["message"])
            self.assertIn("tools.s.a_b", node.client.result("describe_tool('s.a_b')"))
