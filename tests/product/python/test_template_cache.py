"""The copy of the Python template in the user's cache directory."""

import json
import os
import shutil
import tempfile
import unittest
from pathlib import Path

from tests.harness.testbed import wait_until

from .fixtures import SECRET, PythonNode, cached_templates, filled_cache, runtime_server

BUILDING = "building the Python template"


class TemplateCacheTest(unittest.TestCase):
    def setUp(self):
        self.cache = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def copy_cache(self):
        shutil.copytree(filled_cache(), self.cache, dirs_exist_ok=True)
        [file] = cached_templates(self.cache)
        return file

    def node(self, *flags, **options):
        return PythonNode(*flags, is_prepared=False, environment={"XDG_CACHE_HOME": str(self.cache)}, **options)

    def assert_builds(self, node):
        with node:
            node.wait_until("the set-up", lambda: BUILDING in node.log() or "Python is ready" in node.log())
            self.assertIn(BUILDING, node.log())
            return node.log()

    def test_a_new_data_directory_needs_no_download_and_no_build(self):
        self.copy_cache()
        runtime_server().requests.clear()
        with self.node() as node, self.node() as other:
            numbers = {each.client.result("import random; n = 1; random.random()", session="s") for each in (node, other)}
            self.assertEqual(len(numbers), 2)
            self.assertNotIn(BUILDING, node.log() + other.log())
            shutil.rmtree(self.cache)
            node.restart()
            self.assertEqual(node.client.result("import tzdata; n", session="s"), 1)
            self.assertNotIn(BUILDING, node.log())
        self.assertEqual(runtime_server().requests, [])

    def test_nothing_of_the_first_node_is_cached(self):
        file = self.copy_cache()
        self.assertEqual(file.stat().st_mode & 0o777, 0o600)
        contents = file.read_bytes()
        for text in SECRET, "API_TOKEN", "acme-", runtime_server().url:
            self.assertNotIn(text.encode(), contents)
        with self.node() as node:
            code = "import os; [os.environ.get('API_TOKEN'), 'earlier' in globals(), os.listdir('/workspace')]"
            self.assertEqual(node.client.result(code, session="s"), [None, False, []])
            self.assertNotRegex(json.dumps(node.client.call("/api/sessions/s/log")["commits"][-1]), "acme-|API_TOKEN")

    def test_a_damaged_file_is_replaced_by_one_of_several_nodes_although_the_first_is_killed(self):
        file = self.copy_cache()
        damaged = bytearray(file.read_bytes())
        damaged[len(damaged) // 2] ^= 1
        file.write_bytes(damaged)
        with self.node() as killed:
            killed.wait_until("the build", lambda: BUILDING in killed.log())
            self.assertIn("it is damaged", killed.log())
            nodes = [self.enterContext(self.node()) for _ in range(2)]
        self.assertEqual([node.client.result("1 + 2") for node in nodes], [3, 3])
        self.assertEqual(sum(node.log().count(BUILDING) for node in nodes), 1)
        wait_until("the new file", file.exists)

    def test_a_file_that_others_could_have_written_is_not_used(self):
        self.copy_cache().chmod(0o660)
        self.assertIn("not a private file", self.assert_builds(self.node()))
        if os.geteuid() == 0:
            os.chown(self.copy_cache(), 1, 1)
            self.assertIn("not a private file", self.assert_builds(self.node()))
        directory = self.copy_cache().parent
        self.assertIn("a writable mount contains it", self.assert_builds(self.node(f"--mount=home={self.cache}:rw")))
        directory.chmod(0o777)
        self.assert_builds(self.node())

    def test_other_packages_or_sources_have_their_own_template(self):
        self.copy_cache()
        self.assert_builds(self.node(packages=["six"]))
        node = self.node()
        config = node.directory / "config.toml"
        config.write_text(config.read_text().replace("/simple/", "/simple/./other/"))
        self.assert_builds(node)

    def test_a_node_needs_no_cache_directory(self):
        self.cache /= "a-file"
        self.cache.touch()
        self.assert_builds(self.node())
