"""Compose accepts every file and overlay, and what they refer to exists."""

import os
import re
import unittest

from tests.harness.testbed import ROOT

from .commands import output
from .compose import CLUSTERS, DEPLOYMENTS, resolve
from .dockerfile import stage

COMBINATIONS = [*DEPLOYMENTS, ("dev",)]
DOCKERFILE = (ROOT / "Dockerfile").read_text()


class ComposeFileTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.projects = {files: resolve(*files, env_file=".env.example") for files in COMBINATIONS}
        cls.services = [(files, name, service) for files, services in cls.projects.items() for name, service in services.items()]

    def test_every_file_is_in_a_combination(self):
        covered = {ROOT / f"docker-compose.{name}.yml" for files in COMBINATIONS for name in files}
        self.assertEqual(covered, set(ROOT.glob("docker-compose*.yml")))

    def test_one_service_builds_an_existing_stage_and_no_other_pulls_the_image(self):
        for files, services in self.projects.items():
            with self.subTest(files):
                (builder,) = (service for service in services.values() if "build" in service)
                self.assertEqual((builder["build"]["context"], builder["build"]["dockerfile"]), (str(ROOT), "Dockerfile"))
                stage(DOCKERFILE, builder["build"]["target"])
                for name, service in services.items():
                    if service is not builder and service["image"].startswith("mcp-v8"):
                        self.assertEqual((service["image"], service.get("pull_policy")), (builder["image"], "never"), name)

    def test_mounted_files_and_seccomp_profiles_exist(self):
        for files, name, service in self.services:
            paths = [volume["source"] for volume in service.get("volumes", []) if volume["type"] == "bind"]
            paths += [option.removeprefix("seccomp=") for option in service.get("security_opt", []) if option.startswith("seccomp=")]
            for path in paths:
                self.assertTrue((ROOT / path).exists(), f"{name} in {files} needs {path}")

    def test_ports_are_published_on_localhost_only(self):
        for files, name, service in self.services:
            for port in service.get("ports", []):
                self.assertEqual(port.get("host_ip"), "127.0.0.1", f"{name} in {files}")

    def test_an_overlay_applies_to_every_node(self):
        settings = {"auth": ("MCP_V8_AUTH", "keys"), "commands": ("MCP_V8_ALLOW_COMMANDS", "true")}
        for (base, *overlays), name, service in self.services:
            if name in self.projects[base,] and service["image"].startswith("mcp-v8"):
                for overlay in overlays:
                    self.assertIn(settings[overlay.removeprefix("single-")], service["environment"].items(), f"{name} in {base}")

    def test_a_single_node_gets_the_same_options_for_commands_as_a_cluster(self) -> None:
        single, member = self.projects["single-stateful", "single-commands"]["mcp-v8"], self.projects["cluster-stateful", "commands"]["n1"]
        for attribute in "security_opt", "pids_limit":
            self.assertEqual(single[attribute], member[attribute])

    def test_the_program_knows_every_variable(self):
        variable = re.compile(r"MCP_V8_\w+")
        help_text = "\n".join(output(os.environ["PROGRAM"], *command, "--help") for command in (["serve"], ["key", "create"]))
        used = {name for _, _, service in self.services for name in service.get("environment", {}) if variable.match(name)}
        # The login key has no flag, so the help does not list it.
        known = {*variable.findall(help_text), "MCP_V8_LOGIN_KEY"}
        self.assertEqual(used.union(variable.findall(DOCKERFILE)) - known, set())

    def test_a_cluster_requires_a_secret(self):
        for name in CLUSTERS:
            with self.subTest(name), self.assertRaisesRegex(AssertionError, "the cluster needs a shared secret"):
                resolve(name, has_secret=False)
