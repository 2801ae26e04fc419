"""Installing the library from a clone, and from the repository's git URL."""

import shutil
import subprocess

from .project import BUNDLERS, CLIENT, ROOT, SERVER, ProjectTestCase


class SourceTests(ProjectTestCase):
    def setUp(self):
        super().setUp()
        self.clone = self.scratch / "clone"
        self.library = self.clone / "sdk/typescript"
        names = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT, text=True)
        for name in names.split("\0"):
            if (ROOT / name).is_file():
                (self.clone / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, self.clone / name)

    def git_url(self):
        for command in ["init"], ["add", "."], ["commit", "--message=Snapshot"]:
            self.output("git", "-c", "user.name=Test", "-c", "user.email=test@example.com", *command, cwd=self.clone)
        return f"git+{self.clone.as_uri()}#{self.output('git', 'rev-parse', 'HEAD', cwd=self.clone)}"

    def check_installation(self, manager, *arguments, runtime="node"):
        self.install(SERVER, manager=f"{manager} add")
        self.output(manager, "add", *arguments)
        for file in "main.mjs", "main.cjs":
            self.assert_runs(runtime, self.project / file)
        self.assertTrue((self.project / "node_modules" / CLIENT / "LICENSE-MIT").exists())

    def test_linked_folder(self):
        self.check_installation("npm", self.library)

    def test_copied_folder(self):
        self.check_installation("npm", "--install-links", self.library)

    def test_git_with_npm(self):
        self.check_installation("npm", self.git_url())
        self.assertFalse((self.project / "node_modules" / CLIENT / "crates").exists())
        (self.project / "typed.mts").write_text('export { connect } from "mcp-v8-client";')
        self.output("node", BUNDLERS / "typescript/bin/tsc", "--strict", "--noEmit", "--module", "nodenext", "typed.mts")
        self.output("esbuild", "--bundle", "--platform=browser", "worker.mjs")

    def test_git_with_pnpm(self):
        url = self.git_url()
        (self.project / "pnpm-workspace.yaml").write_text(f'allowBuilds:\n  "{CLIENT}@{url}": true\n')
        self.check_installation("pnpm", url)

    def test_git_with_bun(self):
        self.check_installation("bun", self.git_url(), runtime="bun")

    def test_git_with_a_build_by_bun(self):
        self.check_installation("bun", "--trust", self.git_url())

    def test_build_with_typescript_7(self):
        (self.library / "node_modules").symlink_to(BUNDLERS)
        self.output("npm", "pack", cwd=self.library)
        self.assertNotIn("typescript", self.registry.requested)
        self.check_installation("npm", *self.library.glob("*.tgz"))
        self.assert_runs("node", "--no-experimental-require-module", self.project / "main.cjs")
