"""The library inside an application's bundle."""

import json
import os
import shutil
import subprocess
from urllib.request import ProxyHandler, build_opener

from tests.harness.testbed import reserve_port, wait_until

from .project import BUNDLERS, CLIENT, SERVER, WAIT_SECS, ProjectTestCase

ESBUILD = ["esbuild", "--bundle", "--log-level=warning"]
NEXT = ["node", "node_modules/next/dist/bin/next"]


class BundleTests(ProjectTestCase):
    def setUp(self):
        super().setUp()
        self.install(CLIENT, SERVER)

    def test_esbuild(self):
        bundles = []
        for module_format, extension in ("esm", "mjs"), ("cjs", "cjs"):
            for flags in [], ["--minify"], ["--minify", "--keep-names", "--target=es2017"]:
                bundles.append(self.project / f"out/{len(bundles)}.{extension}")
                options = ["--platform=node", f"--format={module_format}", f"--outfile={bundles[-1]}", *flags]
                self.assertEqual(self.output(*ESBUILD, "main.mjs", *options), "")
        shutil.rmtree(self.project / "node_modules" / CLIENT)
        for bundle in bundles:
            self.assert_runs("node", bundle)
        # Here, only the bundle's own path leads to the platform package.
        for bundle in bundles[1], bundles[4]:
            self.assert_runs("node", "--eval", f"import('{bundle}')")
        # Here, only the working directory does.
        self.assert_runs("node", shutil.copy(bundles[0], self.home), cwd=self.project)

    def test_bun_executable(self):
        self.output("bun", "build", "--compile", "--minify", "main.mjs", "--outfile=compiled")
        self.assert_runs("./compiled", cwd=self.project)

    def test_connect_without_node_modules(self):
        self.assertEqual(self.output(*ESBUILD, "worker.mjs", "--platform=browser", "--format=esm", "--outfile=bundle.mjs"), "")
        self.assertNotIn('"node:', (self.project / "bundle.mjs").read_text())
        url = self.start(os.environ["PROGRAM"], "--http-port=0", env=self.env | {"RUST_LOG": "error"}).stdout.readline().split()[-1]
        self.assertIn("result: 42", self.output("workerd", "test", "worker.capnp", env=self.env | {"URL": url}))


class NextTests(ProjectTestCase):
    def setUp(self):
        super().setUp()
        self.install(CLIENT, SERVER)
        # Turbopack does not follow links out of the project.
        unused = shutil.ignore_patterns("@deno", "@typescript", "*-musl")
        shutil.copytree(BUNDLERS, self.project / "node_modules", symlinks=True, dirs_exist_ok=True, ignore=unused)

    def assert_serves(self, *command, **options):
        port = reserve_port()
        log = self.scratch / f"{port}.log"
        env = self.env | {"PORT": str(port), "HOSTNAME": "127.0.0.1"}
        with log.open("w") as file:
            server = self.start(*command, env=env, stdout=file, stderr=subprocess.STDOUT, **options)
        wait_until("Next.js starts", lambda: "Ready" in log.read_text() or server.poll() is not None)
        try:
            with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{port}/run", timeout=WAIT_SECS) as response:
                self.assertEqual(response.read(), b"42")
        except OSError as error:
            self.fail(f"{error}\n{log.read_text()}")

    def check_bundler(self, flag):
        self.assertNotRegex(self.output(*NEXT, "build", flag), "(?i)warning")
        self.assert_serves(*NEXT, "start")
        self.assert_serves(*NEXT, "dev", flag)

    def test_turbopack(self):
        self.check_bundler("--turbopack")

    def test_webpack(self):
        self.check_bundler("--webpack")

    def test_standalone_output(self):
        config = {"output": "standalone", "outputFileTracingIncludes": {"/*": ["./node_modules/mcp-v8-linux-*/**"]}}
        (self.project / "next.config.mjs").write_text(f"export default {json.dumps(config)}")
        self.output(*NEXT, "build")
        deployed = (self.project / ".next/standalone").rename(self.scratch / "deployed")
        shutil.rmtree(self.project)
        self.assertFalse((deployed / "worker.capnp").exists(), "the build traced the whole project")
        self.assert_serves("node", deployed / "server.js", cwd=self.home)
