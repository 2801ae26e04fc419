"""Downloads, package resolution, and the life of the Python template."""

import io
import subprocess
import tempfile
import unittest
import zipfile
from collections import Counter
from pathlib import Path

from tests.harness.python_runtime import RuntimeServer, runtime_directory
from tests.harness.testbed import wait_until

from .client import Client
from .fixtures import IS_SOAK, PythonCluster, PythonNode, program, python_config, shared_cluster

SIX_WHEEL = "six-1.17.0-py2.py3-none-any.whl"
TOKYO_OFFSET = "import datetime, zoneinfo\ndatetime.datetime(2026, 1, 1, tzinfo=zoneinfo.ZoneInfo('Asia/Tokyo')).strftime('%z')"


def publish(source, name, version, *requires, tag="py3-none-any", module=None):
    """Adds a wheel to the index, and returns its path there."""
    metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n" + "".join(f"Requires-Dist: {line}\n" for line in requires)
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as wheel:
        wheel.writestr(f"{module or name}/__init__.py", f"VERSION = {version!r}\n")
        wheel.writestr(f"{name}-{version}.dist-info/METADATA", metadata)
    path = f"/files/{name}-{version}-{tag}.whl"
    source.files[path] = content.getvalue()
    return path


def template_names(client):
    return [template["name"] for template in client.call("/api/templates")["templates"]]


def python_reply(client):
    return client.send("/api/exec", {"language": "python", "code": "1 + 2"})


class SetupTest(unittest.TestCase):
    def setUp(self):
        self.source = self.enterContext(RuntimeServer())
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def empty_node(self, packages, *flags):
        return PythonNode(*flags, packages=packages, source=self.source, is_prepared=False)

    def assert_unavailable(self, node, cause):
        status, problem = python_reply(node.client)
        self.assertEqual((status, problem.get("code")), (503, "python_unavailable"), problem)
        self.assertIn(cause, problem["detail"])


class Sources(SetupTest):
    def test_tampered_downloads_are_refused_and_retried(self):
        intact = dict(self.source.files)
        wheel = f"/wheels/{SIX_WHEEL}"
        self.source.files[self.source.tarball_path] += b"\0"
        self.source.files[wheel] += b"\0"
        with self.empty_node(["six"]) as node:
            self.assert_unavailable(node, "does not match its integrity hash")
            self.assertEqual(node.client.result("1 + 2", language="javascript"), 3)

            self.source.files[self.source.tarball_path] = intact[self.source.tarball_path]
            node.wait_until("the wheel's check", lambda: SIX_WHEEL in python_reply(node.client)[1]["detail"])
            self.assert_unavailable(node, f"{SIX_WHEEL} does not match its SHA-256 hash")
            self.assertEqual(template_names(node.client), [])

            self.source.requests.clear()
            self.source.files[wheel] = intact[wheel]
            node.wait_until("the next attempt", lambda: "building the Python template" in node.log())
            self.assertEqual(node.client.result("import six\nsix.__version__"), "1.17.0")
            self.assertEqual({path for path in self.source.requests if "tzdata" not in path}, {wheel})

    def test_a_registry_cannot_substitute_pyodide(self):
        self.source.files["/npm/pyodide"] = self.source.files["/npm/pyodide"].replace(b"sha512-sK40", b"sha512-AAAA")
        with self.empty_node([]) as node:
            self.assert_unavailable(node, "is not the published one")

    def test_a_stateless_node_builds_the_template_but_allows_no_npm_package(self):
        with self.empty_node([], "--stateless") as node:
            self.assertEqual(node.client.result(TOKYO_OFFSET), "+0900")
            self.assertIn("--allow-packages", str(node.client.error("await import('pyodide')", language="javascript")))

    def local_error(self, table, replaced=()):
        """Runs Python without a server, from a runtime directory in which some files are replaced, or removed by None."""
        runtime = Path(tempfile.mkdtemp(dir=self.directory))
        for file in runtime_directory().iterdir():
            if file.name not in replaced:
                (runtime / file.name).symlink_to(file)
            elif replaced[file.name] is not None:
                (runtime / file.name).write_text(replaced[file.name])
        (runtime / "config.toml").write_text(f'[python]\nruntime = "{runtime}"\n{table}')
        command = [program(), "exec", "--config", runtime / "config.toml", "--language=python", "1"]
        done = subprocess.run(command, capture_output=True, text=True, env={}, check=False)
        self.assertNotEqual(done.returncode, 0, done)
        return done.stderr

    def test_a_runtime_directory_is_checked(self):
        for package, replaced, cause in [
            ("six", {SIX_WHEEL: "changed"}, "does not match its SHA-256 hash"),
            ("six", {SIX_WHEEL: None}, f"cannot read {SIX_WHEEL}"),
            ("six", {"package.json": '{"version": "0.27.0"}'}, "the runtime is Pyodide 0.27.0"),
            ("six", {"pyodide-lock.json": "{"}, "pyodide-lock.json is missing or invalid"),
            ("six==1.0", {}, "Pyodide has no package six==1.0"),
        ]:
            with self.subTest(cause):
                self.assertIn(cause, self.local_error(f'packages = ["{package}"]', replaced))

    def test_unusable_index_packages_are_named(self):
        source = self.source
        publish(source, "native", "1.0", tag="cp314-cp314-manylinux_2_28_x86_64")
        publish(source, "picky", "1.0", "six<1")
        source.files["/simple/altered/"] = f'<a href="../..{publish(source, "altered", "1.0")}#sha256={"0" * 64}">'.encode()
        source.files[publish(source, "broken", "1.0")] = b"not a ZIP file"
        for package, cause in [
            ("unknown", "for unknown (required by the package list)"),
            ("native", "no pure-Python or WebAssembly wheel"),
            ("picky", "six<1 (required by picky)"),
            ("altered", "does not match its SHA-256 hash"),
            ("numpy>=2.6", "the only one that mcp-v8 supports"),
            ("broken", "is not a valid wheel"),
        ]:
            with self.subTest(package):
                self.assertIn(cause, self.local_error(f'index = "{source.index_url}"\npackages = ["{package}"]'))


class OnDemand(SetupTest):
    def start(self, *patterns):
        node = PythonNode(source=self.source)
        node.configure(patterns, source=self.source)
        return self.enterContext(node)

    def test_the_resolver_tries_older_versions(self):
        for name, version, *requires in [
            ("a_top", "3", "native"),
            ("a_top", "2", "middle>=2"),
            ("a_top", "1", "base", "middle"),
            ("middle", "2", "six>99"),
            ("middle", "1", "base<2"),
            ("middle", "0"),
            ("base", "2"),
            ("base", "1"),
            ("a_left", "2", "base==2"),
            ("a_left", "1", "base==1"),
            ("a_right", "1", "base==1"),
        ]:
            publish(self.source, name, version, *requires)
        client = self.start("a-*").client
        self.assertEqual(client.result("import a_top, middle, base\na_top.VERSION + middle.VERSION + base.VERSION"), "111")
        self.assertIn("a-left-1 a-right-1 base-1", client.run("%pip install a-left a-right")["output"])
        self.assertIn("conflicts with version 2, which this session already has", client.error("import a_left, a_right")["message"])

    def test_only_allowed_and_explicit_imports_download(self):
        publish(self.source, "a_kit", "1", "other; extra == 'all'", module="kit")
        publish(self.source, "other", "1")
        client = self.start("a-*").client
        self.assertIn("match a-*", client.error("import other")["message"])
        self.assertEqual(client.error("import pydoc; pydoc.resolve('a_kit')")["name"], "ImportError")
        self.assertEqual(self.source.requests, [])
        self.assertIn("has no module a_kit", client.error("import a_kit")["message"])
        self.assertIn("other is not allowed", client.run("%pip install a-kit[all]")["output"])
        self.assertEqual(client.result("%pip install a-kit\nimport kit; kit.VERSION"), "1")

    def test_a_failed_download_affects_only_its_import(self):
        wheel = f"/wheels/{SIX_WHEEL}"
        intact = self.source.files[wheel]
        self.source.files[wheel] += b"\0"
        node = self.start("si*")
        self.assertIn("does not match its SHA-256 hash", node.client.error("n = 1; import six", session="s")["message"])
        self.source.files[wheel] = intact
        self.assertEqual(node.client.result("import six; n", session="s"), 1)
        node.wait_until("the cluster's copy", lambda: "stored a package in the cluster" in node.log())
        self.source.files.clear()
        node.restart()
        for session in "s", "new":
            self.assertEqual(node.client.result("import six; six.__version__", session=session), "1.17.0")

    def test_requirements_that_the_lock_file_omits_are_installed(self):
        publish(self.source, "h2", "4")
        client = self.start("h*").client
        self.assertRegex(client.run("%pip install httpx[http2]")["output"], "h2-4 httpx.* idna")


class Lifecycle(SetupTest):
    def test_a_cluster_downloads_and_builds_once(self):
        cluster = shared_cluster()
        self.assertEqual([client.result("1 + 2") for client in cluster.clients], [3, 3, 3])
        self.assertIn(cluster.source.tarball_path, cluster.source.requests)
        self.assertEqual(set(Counter(cluster.source.requests).values()), {1})
        self.assertEqual(sum(node.log().count("building the Python template") for node in cluster.nodes), 1)

    def test_sessions_survive_other_packages_and_the_loss_of_the_source(self):
        source = self.source
        publish(source, "shop_kit", "1.0", "base", "plugin[fast]", "absent; sys_platform == 'win32'", module="shop")
        publish(source, "shop_kit", "2.0", module="shop")
        publish(source, "plugin", "1.0", "base (<2)", "six>=1.10; extra == 'fast'", "absent; extra == 'docs'")
        for version in "1.9", "1.10", "2.0":
            publish(source, "base", version)
        versions = "import shop, base, six\n[shop.VERSION, base.VERSION, six.__version__]"
        expected = ["1.0", "1.10", "1.17.0"]
        packages = ["Shop.Kit==1.0"]
        backup = self.directory / "backup"
        export = self.directory / "export"

        with PythonNode(source=source) as node:
            for session in "old", "idle":
                node.client.result("numbers = (n for n in range(9))", session=session)
            self.assertEqual(node.client.error("import shop", session="old")["name"], "ModuleNotFoundError")
            self.assertEqual(source.requests, [])
            [outdated] = template_names(node.client)

            node.configure(packages, source=source)
            node.restart()
            self.assertEqual(node.client.result(versions), expected)
            self.assertEqual(node.client.result(versions, session="old"), expected)
            self.assertEqual(node.client.result("next(numbers)", session="old"), 0)
            self.assertNotIn(source.tarball_path, source.requests)
            node.wait_until("the old template to be deleted", lambda: outdated not in template_names(node.client))
            node.cli("admin", "backup", "save", backup, "--directory-path", node.data)
            node.cli("session", "export", "old", export, "--url", node.url)

        source.files.clear()
        source.requests.clear()
        node = self.empty_node(packages)
        node.cli("admin", "backup", "restore", backup, node.data)
        with node:
            self.assertEqual(node.client.result("next(numbers)", session="old"), 1)
            self.assertEqual(node.client.result(TOKYO_OFFSET, session="old"), "+0900")
            self.assertEqual(node.client.result(versions), expected)
            self.assertNotIn("building the Python template", node.log())

            node.configure(["base"], source=source)
            node.restart()
            self.assertEqual(node.client.result("import base\nbase.VERSION"), "1.10")
            self.assertEqual(node.client.result(versions, session="old"), expected)
            self.assertEqual(node.client.error("import shop", session="idle")["name"], "ModuleNotFoundError")
            self.assertEqual(source.requests, [])

        with self.empty_node([*packages, "extra"]) as node:
            self.assert_unavailable(node, "has no package pyodide")
            node.cli("session", "import", export, "copy", "--url", node.url)
            self.assertEqual(node.client.result("[next(numbers), shop.VERSION]", session="copy"), [1, "1.0"])
            self.assertEqual(node.client.result(TOKYO_OFFSET, session="copy"), "+0900")
            self.assertIn("has no package pyodide", node.client.error("import extra", session="copy")["message"])


if IS_SOAK:

    class MixedCluster(unittest.TestCase):
        def test_nodes_with_different_lists_keep_their_own_templates(self):
            with PythonCluster() as cluster:
                voter = cluster.clients[0]
                self.assertEqual(voter.result("1 + 2"), 3)
                [original] = template_names(voter)
                node = cluster.add_node("--compute", f"--join={cluster.endpoints}")
                node.flags = [flag for flag in node.flags if not flag.startswith(("--config", "--peers"))] + ["--config=own.toml"]
                (node.directory / "own.toml").write_text(python_config(["six"], source=cluster.source))
                cluster.start()
                self.assertEqual(Client(node.port).result("import six\nsix.__version__"), "1.17.0")
                self.assertEqual(voter.error("import six")["name"], "ModuleNotFoundError")

                voter.call(f"/api/templates/{original}", method="DELETE")
                self.assertEqual([client.result("1 + 2") for client in cluster.clients], [3, 3, 3])
                self.assertEqual(len(template_names(voter)), 2)
                self.assertEqual(set(Counter(cluster.source.requests).values()), {1})

                (node.directory / "own.toml").write_text(python_config([], source=cluster.source))
                node.restart()
                wait_until("the unused template to be deleted", lambda: template_names(voter) == [original])
                logs = "".join(node.log() for node in cluster.nodes)
                self.assertEqual(logs.count("building the Python template") + logs.count("from the user's cache"), 3)
