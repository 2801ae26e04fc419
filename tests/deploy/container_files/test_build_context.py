"""The image's build gets every file that it reads."""

import os
import platform
import shutil
import tempfile
import unittest
from collections.abc import Iterable
from pathlib import Path

from tests.harness.testbed import ROOT

from .build_context import context_files, copied_files, missing_inputs
from .build_inputs import compiler_inputs, manifest_inputs, recorded_inputs, repository_files, script_inputs
from .commands import output
from .dockerfile import stage

DOCKERFILE = (ROOT / "Dockerfile").read_text()
DOCKERIGNORE = (ROOT / ".dockerignore").read_text()
BUILD_STAGE = stage(DOCKERFILE, "build")


class BuildInputTests(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        compiled = compiler_inputs(Path(os.environ["PROGRAM"]), Path(os.environ["TARGET_DIRECTORY"]))
        cls.inputs = compiled | manifest_inputs() | script_inputs(BUILD_STAGE)

    def test_every_input_reaches_the_build_stage(self):
        self.assertEqual(missing_inputs(self.inputs, BUILD_STAGE, DOCKERIGNORE), [])

    def test_an_excluded_input_of_each_kind_is_reported(self):
        inputs = {
            "a source of the node": "crates/runs/src/templates/build.rs",
            "a file of the console": "console/components/notebook/composer.js",
            "a page of the manual": "docs/install.md",
            "a file that a build script reads": "worker/rustflags",
            "a file in a directory that a build script reads": "proto/mcp_v8/v1/raft.proto",
            "a source of the worker": "worker/src/main.rs",
            "the manifest of a member that is not compiled": "fuzz/Cargo.toml",
            "a target of a member that is not compiled": "bench/load/src/main.rs",
            "a script that the Dockerfile runs": "packaging/build",
        }
        messages = missing_inputs(self.inputs, BUILD_STAGE, "\n".join([DOCKERIGNORE, *inputs.values()]))
        for kind, name in inputs.items():
            with self.subTest(kind):
                self.assertIn(f".dockerignore excludes {name}", messages)

    def test_a_nested_directory_and_an_exception_in_the_wrong_case_are_reported(self):
        messages = missing_inputs(self.inputs, BUILD_STAGE, f"{DOCKERIGNORE}\n**/templates\nCargo.lock\n!cargo.lock")
        self.assertIn(".dockerignore excludes crates/runs/src/templates/build.rs", messages)
        self.assertIn(".dockerignore excludes Cargo.lock", messages)

    def test_an_omitted_or_misplaced_copy_is_reported(self):
        instructions = stage("FROM rust\nWORKDIR /src\nCOPY Cargo.* ./\nCOPY worker .\nCOPY src /src/src\n")
        messages = missing_inputs({"Cargo.lock", "src/main.rs", "cluster/build.rs", "worker/rustflags"}, instructions, DOCKERIGNORE)
        self.assertEqual(messages, ["the Dockerfile does not copy cluster/build.rs", "the Dockerfile does not copy worker/rustflags"])

    def test_the_images_copy_only_from_the_context(self):
        for target in "toolchains", None:
            copied_files(stage(DOCKERFILE, target), context_files(DOCKERIGNORE))

    def test_the_directory_for_secrets_is_not_in_the_context(self) -> None:
        self.assertTrue((ROOT / "config/README.md").exists())
        self.assertEqual([name for name in context_files(DOCKERIGNORE) if name.startswith("config/")], [])

    def test_a_copy_of_an_excluded_file_is_reported(self):
        with self.assertRaisesRegex(AssertionError, "copies tests, which is not in the build context"):
            copied_files(stage(f"{DOCKERFILE}\nCOPY tests /tests\n"), context_files(DOCKERIGNORE))

    def test_a_new_input_outside_the_context_is_reported(self):
        dep_info = Path(self.enterContext(tempfile.TemporaryDirectory())) / "mcp-v8.d"
        dep_info.write_text(r"/a\ b/target/debug/mcp-v8: /a\ b/clippy.toml /a\ b/src/../tests/README.md /a\ b/src/main.rs")
        messages = missing_inputs(recorded_inputs(dep_info, "src/main.rs"), BUILD_STAGE, DOCKERIGNORE)
        self.assertEqual(messages, [".dockerignore excludes tests/README.md"])


def copy_files(files: Iterable[str], directory: Path) -> None:
    for name in files:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, directory / name)


class OutlineTests(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.sources = self.directory / "src"
        copy_files(copied_files(stage(DOCKERFILE, "outline"), context_files(DOCKERIGNORE)), self.sources)

    def outline(self, name):
        output("python3", "packaging/outline.py", self.directory / name, cwd=self.sources)
        files = (path for path in (self.directory / name).rglob("*") if path.is_file())
        return {path.relative_to(self.directory / name): path.read_bytes() for path in files}

    def test_only_a_manifest_changes_the_outline(self):
        before = self.outline("before")
        for name in "src/main.rs", "crates/runs/src/lib.rs", "worker/src/main.rs", "worker/src/new.rs", "docs/install.md":
            with (self.sources / name).open("a") as file:
                file.write("// An edit.\n")
        self.assertEqual(self.outline("edited"), before)
        with (self.sources / "worker/Cargo.toml").open("a") as file:
            file.write("# An edit.\n")
        self.assertNotEqual(self.outline("configured"), before)

    def test_the_outline_has_the_same_dependencies_and_no_file_that_the_sources_do_not_replace(self):
        self.assertEqual([name for name in self.outline("outline") if not (self.sources / name).is_file()], [])
        tree = "cargo", "tree", "--locked", "--package=mcp-v8", "--package=worker", "--edges=no-dev", "--format={lib} {f}"
        self.assertEqual(output(*tree, cwd=self.directory / "outline"), output(*tree, cwd=self.sources))


def package(files: Iterable[str]) -> dict[str, bytes]:
    """Runs the step that collects the licences and the manual in a copy of the files, and returns what the image takes from it."""
    (script,) = (value for keyword, value in BUILD_STAGE if keyword == "RUN" and "packaging/manual" in value)
    workdir = dict(BUILD_STAGE)["WORKDIR"]
    sources = [Path(value.split()[1]).relative_to(workdir) for _, value in stage(DOCKERFILE) if value.startswith("--from=build ")]
    sources.remove(Path("mcp-v8"))
    with tempfile.TemporaryDirectory() as directory:
        copy_files(files, Path(directory))
        output("sh", "-c", script.replace("$(cat /architecture)", platform.machine()), cwd=directory)
        products = output("find", *sources, "-type", "f", cwd=directory).splitlines()
        return {name: Path(directory, name).read_bytes() for name in products}


class PackagingTests(unittest.TestCase):
    """Nothing records what the packaging scripts read, so these tests run them. They also make Cargo load the workspace."""

    @classmethod
    def setUpClass(cls):
        cls.expected = package(repository_files())

    def incomplete_products(self, dockerignore: str) -> list[str]:
        actual = package(copied_files(BUILD_STAGE, context_files(dockerignore)))
        return sorted(name for name, contents in self.expected.items() if actual.get(name) != contents)

    def test_the_context_yields_the_same_licences_and_manual_as_the_repository(self):
        self.assertEqual(self.incomplete_products(DOCKERIGNORE), [])

    def test_an_excluded_notice_and_deployment_file_are_reported(self):
        notice = min(ROOT.glob("packaging/notices/*")).relative_to(ROOT)
        products = self.incomplete_products(f"{DOCKERIGNORE}\n{notice}\ndeploy/haproxy.cfg")
        self.assertEqual(products, ["licences/THIRD-PARTY", "manual/deploy/haproxy.cfg"])
