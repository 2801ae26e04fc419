"""Runs the jobs of jobs.toml in forks of a session and in Node.js, with the same lock file."""

import json
import shutil
import subprocess
import tomllib
from pathlib import Path

from tests.harness.npm_fixtures import npm_fixture

from .package_case import HERE, JavaScriptClient, TestCase, native_environment, package_node

FILES = [
    "package.json",
    "package-lock.json",
    "node_modules/typescript/lib/typescript.js",
    "node_modules/vega-datasets/data/flights-200k.arrow",
    "node_modules/vega-datasets/data/flights-200k.json",
    "node_modules/vega-datasets/data/flights-3m.parquet",
    "node_modules/vega-datasets/data/zipcodes.csv",
    "node_modules/world-atlas/countries-10m.json",
]
HELPERS = """import { hash as hashOf } from "node:crypto"; import fs from "node:fs";
const read = (name) => fs.readFileSync(name), text = (name) => `${read(name)}`, digest = (value) => hashOf("sha256", value);
"""
SAVE_RESULT = 'import("./job.mjs").then((job) => require("fs").writeFileSync("result.json", JSON.stringify(job.default)))'


class JobTests(TestCase):
    @classmethod
    def setUpClass(cls):
        cls.fixture = npm_fixture("jobs")
        cls.directory = cls.temporary_directory()
        (cls.directory / "node_modules").symlink_to(cls.fixture / "node_modules")
        cls.client = JavaScriptClient(cls.enterClassContext(package_node()).port)
        for file in FILES:
            shutil.copy(cls.fixture / file, cls.directory)
            cls.client.upload("files", Path(file).name, (cls.fixture / file).read_bytes())

    def check_job(self, name, code):
        (self.directory / "job.mjs").write_text(HELPERS + code)
        (self.directory / "result.json").unlink(missing_ok=True)
        environment = native_environment(self.directory)
        native = subprocess.run(["node", "-e", SAVE_RESULT], cwd=self.directory, env=environment, capture_output=True, timeout=300)
        self.assertEqual(native.returncode, 0, f"the job fails in Node.js: {native.stderr.decode()[-2000:]}")
        expected = json.loads((self.directory / "result.json").read_text())
        self.assertTrue(expected)
        self.client.call("/api/sessions", {"name": name, "from": "files"})
        self.assertEqual(self.client.result(HELPERS + code, session=name), expected)


JobTests.add_tests(JobTests.check_job, tomllib.loads((HERE / "jobs.toml").read_text()))
