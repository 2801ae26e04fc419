"""The contents of the archives."""

import json
import shutil
import tarfile

from .project import BUNDLERS, CLIENT, CPU, FRAMEWORKS, LAUNCHER, SERVER, ProjectTestCase, archive, pack
from .registry import COMPILER


class ArchiveTests(ProjectTestCase):
    def test_contents(self):
        for name in CLIENT, LAUNCHER, SERVER:
            with self.subTest(name), tarfile.open(archive(name)) as files:
                self.assertLessEqual({"package/LICENSE-MIT", "package/LICENSE-APACHE", "package/README.md"}, set(files.getnames()))
                manifest = json.load(files.extractfile("package/package.json"))
                self.assertFalse(manifest.keys() & {"scripts", "dependencies", "optionalDependencies"})
                if name == SERVER:
                    self.assertEqual([manifest[field] for field in ("os", "cpu", "libc")], [["linux"], [CPU], ["glibc"]])
                    self.assertIn(b"V8 project authors", files.extractfile("package/THIRD-PARTY").read())

    def test_linters(self):
        for name in CLIENT, LAUNCHER, SERVER:
            self.output("publint", "--strict", archive(name))
        self.assertIn("No problems found", self.output("attw", "--no-definitely-typed", archive(CLIENT)))

    def test_types_in_both_module_systems(self):
        self.install(CLIENT)
        code = 'import { connect } from "mcp-v8-client";\n// @ts-expect-error\nconnect("").run(1);'
        for file in "typed.mts", "typed.cts":
            (self.project / file).write_text(code)
        for compiler in COMPILER, BUNDLERS / "typescript":
            self.output("node", compiler / "bin/tsc", "--strict", "--noEmit", "--module", "node16", "typed.mts", "typed.cts")

    def test_adapters_with_their_frameworks(self):
        """The build does not have the frameworks, so a type that it inferred from them would be `any`."""
        self.install(CLIENT, SERVER)
        (self.scratch / "node_modules").symlink_to(FRAMEWORKS)
        shutil.copy(self.project / "adapters.mts", self.project / "adapters.cts")
        options = ["--strict", "--skipLibCheck", "--module", "nodenext"]
        self.output("node", BUNDLERS / "typescript/bin/tsc", *options, "adapters.mts", "adapters.cts")
        for file in "adapters.mjs", "adapters.cjs":
            self.assertEqual(self.output("node", file), "true run_js")

    def test_archives_are_reproducible(self):
        builds = []
        for umask in 0o022, 0o077:
            pack(self.scratch / str(umask), "/bin/true", umask=umask)
            builds.append({file.name: file.read_bytes() for file in (self.scratch / str(umask)).iterdir()})
        self.assertEqual(len(builds[0]), 3)
        self.assertEqual([name for name, content in builds[0].items() if builds[1][name] != content], [])

    def test_npm_refuses_another_architecture(self):
        pack(self.home, "/bin/true", "arm64" if CPU == "x64" else "x64")
        self.assertIn("EBADPLATFORM", self.output("npm", "add", *self.home.glob("mcp-v8-linux-*"), status=1))
