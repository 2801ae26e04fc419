"""The fixture cache and the pins of the npm fixtures."""

import json
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .fixture_cache import ROOT, FixtureError, create_once
from .npm_fixtures import DEFINITIONS, check_lock_file
from .pyodide_fixture import download_wheels


class FixtureTests(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_concurrent_callers_create_once(self) -> None:
        calls: list[Path] = []
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda _: create_once(self.directory / "fixture", calls.append), range(8)))
        self.assertEqual(len(calls), 1)

    def test_an_incomplete_fixture_is_discarded(self) -> None:
        def fail(directory: Path) -> None:
            (directory / "partial").touch()
            raise FixtureError("interrupted")

        self.assertRaises(FixtureError, create_once, self.directory / "fixture", fail)
        self.assertFalse((create_once(self.directory / "fixture", lambda _: None) / "partial").exists())

    def test_lock_files_have_hashes_and_no_registry(self) -> None:
        for definition in DEFINITIONS.iterdir():
            check_lock_file(definition / "package-lock.json")
        lock_file = self.directory / "package-lock.json"
        for package in {"version": "1.0.0"}, {"integrity": "sha512-AA==", "resolved": "https://registry.example/a.tgz"}:
            lock_file.write_text(json.dumps({"packages": {"node_modules/a": package}}))
            self.assertRaises(FixtureError, check_lock_file, lock_file)

    def test_the_compiler_is_the_version_that_the_library_names(self) -> None:
        library = json.loads((ROOT / "sdk/typescript/package.json").read_text())
        fixture = json.loads((DEFINITIONS / "typescript/package.json").read_text())
        self.assertEqual(fixture["dependencies"]["typescript"], library["devDependencies"]["typescript"])

    def test_an_altered_wheel_is_refused(self) -> None:
        (self.directory / "a.whl").write_text("altered")
        with self.assertRaisesRegex(FixtureError, "lacks the hash"):
            download_wheels(self.directory.as_uri(), {"a.whl": "0" * 64}, self.directory)
