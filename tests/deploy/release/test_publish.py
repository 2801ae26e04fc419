"""packaging/publish, with mocks of gh and docker that record their arguments."""

import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.testbed import ROOT

PUBLISH = ROOT / "packaging/publish"
IMAGE = "ghcr.io/owner/repo"
DIGEST = "sha256:" + "a" * 64
MOCK = f"""#!/bin/sh
echo "$(basename "$0") $*" >>calls
case "$*" in
"release list"*) echo "$RELEASES" ;;
"release download"*) cat assets/IMAGE ;;
"buildx imagetools inspect"*) echo '{{"digest": "{DIGEST}"}}' ;;
esac
"""


class PublishTests(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for tool in "gh", "docker":
            (self.directory / tool).write_text(MOCK)
            (self.directory / tool).chmod(0o755)

    def add_builds(self, *architectures: str) -> None:
        for architecture in architectures:
            build = self.directory / "builds" / architecture
            build.mkdir(parents=True)
            (build / f"mcp-v8_{architecture}.deb").touch()

    def publish(self, step: str, *, status: str = "", error: str = "") -> str:
        """Runs a step for a release with this status, and returns all calls so far."""
        releases = [{"tagName": "v1", "isDraft": status == "draft"}] if status else []
        environment = {"PATH": f"{self.directory}:{os.environ['PATH']}", "GH_REPO": "Owner/Repo", "RELEASES": json.dumps(releases)}
        done = subprocess.run([PUBLISH, step, "v1"], cwd=self.directory, env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 1 if error else 0, done)
        self.assertIn(error, done.stderr)
        return (self.directory / "calls").read_text()

    def test_the_final_tag_waits_for_publication(self) -> None:
        self.add_builds("amd64", "arm64")
        self.assertIn(f"{IMAGE}:candidate-v1-amd64 {IMAGE}:candidate-v1-arm64", self.publish("stage"))
        self.assertIn("release create v1 --draft", self.publish("draft"))
        self.assertNotIn(f"{IMAGE}:v1", self.publish("promote", status="draft", error="not published"))
        self.assertIn(f"--tag {IMAGE}:v1 {IMAGE}@{DIGEST}", self.publish("promote", status="published"))

    def test_arm64_is_optional(self) -> None:
        self.add_builds("amd64")
        self.assertNotIn("arm64", self.publish("stage"))
        self.assertIn("no arm64 packages", self.publish("draft"))

    def test_x86_64_is_required(self) -> None:
        self.add_builds("arm64")
        self.assertNotIn("docker", self.publish("stage", error="no x86_64 build"))

    def test_a_rerun_changes_only_a_draft(self) -> None:
        self.add_builds("amd64", "arm64")
        self.assertNotIn("docker", self.publish("stage", status="published", error="already published"))
        self.publish("stage", status="draft")
        calls = self.publish("draft", status="draft")
        self.assertIn("release upload v1 --clobber", calls)
        self.assertNotIn("release create", calls)
