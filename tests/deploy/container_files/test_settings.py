"""The settings in .env reach every node, and no other container."""

import os
import re
import tempfile
import unittest
from pathlib import Path

from tests.harness.testbed import ROOT

from .commands import output
from .compose import CLUSTERS, DEPLOYMENTS, copy_project, file_options, resolve_in

VARIABLE = re.compile(r"MCP_V8_\w+")
NODES = {"n1", "n2", "n3", "compute", "mcp-v8"}
OWNED = {
    *("MCP_V8_HTTP_PORT", "MCP_V8_SSE_PORT", "MCP_V8_BIND_HOST", "MCP_V8_DIRECTORY_PATH", "MCP_V8_PROJECTS_PATH"),
    *("MCP_V8_NODE_ID", "MCP_V8_CLUSTER_ADDR", "MCP_V8_ADVERTISE_ADDR", "MCP_V8_PEERS", "MCP_V8_JOIN"),
    *("MCP_V8_COMPUTE", "MCP_V8_LEARNER", "MCP_V8_STANDBY", "MCP_V8_PUBLISHED_AT"),
}
OWNED_BY_CLUSTERS = {"MCP_V8_TLS_CERT", "MCP_V8_TLS_KEY"}
OWNED_BY_STATELESS_FILES = {"MCP_V8_STATELESS"}
# Compose passes these so that a node can refuse them.
REMOVED = {
    *("MCP_V8_HEAP_STORE", "MCP_V8_HEAP_MEMORY_MAX", "MCP_V8_EXECUTION_TIMEOUT", "MCP_V8_MAX_CONCURRENT_EXECUTIONS"),
    "MCP_V8_PRINT_OPENAPI",
}
CREDENTIALS = {
    *("JWT_SECRET", "JWKS_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
    *("ANTHROPIC_API_KEY", "GEMINI_API_KEY", "OPENAI_API_KEY"),
}
FOR_OTHER_PROGRAMS = {"MCP_V8_TOKEN", "MCP_V8_URL", "MCP_V8_OWNER", "MCP_V8_ENDPOINTS", "PORT", "HTTPS_PROXY", "DATABASE_PASSWORD"}
OTHER_SERVICES = {
    "balancer": set(),
    "key": {"MCP_V8_CLUSTER_SECRET", *(f"MCP_V8_CLUSTER_TLS_{name}" for name in ("CA", "CERT", "KEY", "DOMAIN"))},
    "key-created": set(),
    "s3": {"MCP_V8_S3_BUCKET", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"},
}
SECRET = {"MCP_V8_CLUSTER_SECRET": "0123456789abcdef"}


def server_variables() -> set[str]:
    """The help has every flag's variable. The reference adds their aliases, and the login key has no flag."""
    in_help = re.findall(r"\[env: (MCP_V8_\w+)", output(os.environ["PROGRAM"], "serve", "--help", env={}))
    assert "MCP_V8_PYTHON" in in_help, "the help has changed its format"
    cells = re.findall(r"^\| `--[^|]*\|([^|]*)\|", (ROOT / "docs/settings.md").read_text(), re.M)
    return {*in_help, *VARIABLE.findall(" ".join(cells)), "MCP_V8_LOGIN_KEY", *REMOVED}


def owned_by(base: str) -> set[str]:
    return OWNED.union(OWNED_BY_CLUSTERS if base in CLUSTERS else (), OWNED_BY_STATELESS_FILES if base.endswith("stateless") else ())


def environment(service: dict) -> dict[str, str]:
    """The variables that a node does not treat as unset."""
    return {name: value for name, value in service.get("environment", {}).items() if value}


def passed(service: dict) -> set[str]:
    """The variables of .env whose values, each of the form `from-NAME`, reach a service under any name."""
    return {value.removeprefix("from-") for value in environment(service).values() if value.startswith("from-")}


class SettingTests(unittest.TestCase):
    maxDiff = None
    # Each file alone, and with both overlays.
    deployments = tuple(files for files in DEPLOYMENTS if len(files) != 2)

    def setUp(self) -> None:
        self.clone = copy_project(Path(self.enterContext(tempfile.TemporaryDirectory())))

    def resolve(self, files: tuple[str, ...], shell: dict[str, str] | None = None) -> dict[str, dict]:
        return resolve_in(self.clone, *file_options(*files), variables=shell)

    def write_env(self, variables: dict[str, str]) -> None:
        (self.clone / ".env").write_text("".join(f"{name}={value}\n" for name, value in variables.items()))

    def nodes(self, services: dict[str, dict]) -> dict[str, dict]:
        self.assertEqual(services.keys() - NODES - OTHER_SERVICES.keys(), set())
        nodes = {name: service for name, service in services.items() if name in NODES}
        self.assertIn(len(nodes), (1, 4))
        return nodes

    def config_mount(self, service: dict) -> tuple[str, bool] | None:
        """The source of /config, and whether it is read-only."""
        mounts = (volume for volume in service.get("volumes", []) if volume["target"] == "/config")
        return next(((volume["source"], volume.get("read_only", False)) for volume in mounts), None)

    def test_each_service_gets_exactly_its_variables(self) -> None:
        settings = server_variables() | CREDENTIALS
        self.write_env({name: f"from-{name}" for name in settings | FOR_OTHER_PROGRAMS})
        for files in self.deployments:
            with self.subTest(files):
                services = self.resolve(files)
                expected = settings - owned_by(files[0])
                for name, node in self.nodes(services).items():
                    missing = {variable for variable in expected if environment(node).get(variable) != f"from-{variable}"}
                    self.assertEqual(missing, set(), f"{name} lacks these settings: add them to deploy/compose-variables.list")
                    self.assertEqual(passed(node) - expected, set(), f"{name} must not get these variables")
                for name in services.keys() - NODES:
                    is_local_key = name == "key" and files[0] not in CLUSTERS
                    self.assertEqual(passed(services[name]), set() if is_local_key else OTHER_SERVICES[name], name)

    def test_the_list_has_only_names_and_no_unknown_setting(self) -> None:
        lines = [line for line in (ROOT / "deploy/compose-variables.list").read_text().splitlines() if line and line[0] != "#"]
        self.assertEqual([line for line in lines if not re.fullmatch(r"[A-Z0-9_]+", line)], [])
        self.assertEqual(set(filter(VARIABLE.match, lines)), server_variables() - OWNED)

    def test_the_manual_lists_the_owned_settings(self) -> None:
        table = (ROOT / "docs/compose.md").read_text().partition("| Subject | Variables |")[2].partition("\n\n")[0]
        documented = {name for row in table.splitlines()[2:] for name in VARIABLE.findall(row.split("|")[2])}
        self.assertEqual(documented, OWNED | OWNED_BY_CLUSTERS | OWNED_BY_STATELESS_FILES)

    def test_a_missing_env_file_and_empty_settings_give_the_defaults(self) -> None:
        container_variables = {"MCP_V8_IMAGE_TARGET", "MCP_V8_CONFIG_DIR", "MCP_V8_STOP_GRACE_PERIOD", "MCP_V8_MEMORY"}
        empty = dict.fromkeys(server_variables() | container_variables, "")
        for files in self.deployments:
            is_cluster = files[0] in CLUSTERS
            shell = SECRET if is_cluster else {}
            hosts = "balancer,n1,n2,n3,compute" if is_cluster else "mcp-v8"
            defaults = {"MCP_V8_ALLOWED_HOSTS": hosts, "MCP_V8_DRAIN_TIMEOUT_SECS": "30"}
            defaults |= {**SECRET, "MCP_V8_STOP_DELAY_SECS": "2", "MCP_V8_VOTERS": "3"} if is_cluster else {}
            defaults |= {"MCP_V8_AUTH": "keys"} if {"auth", "single-auth"} & {*files} else {}
            defaults |= {"MCP_V8_ALLOW_COMMANDS": "true"} if {"commands", "single-commands"} & {*files} else {}
            (self.clone / ".env").unlink(missing_ok=True)
            without_file = self.nodes(self.resolve(files, shell))
            self.write_env(empty)
            for name, node in *without_file.items(), *self.nodes(self.resolve(files, shell)).items():
                with self.subTest(files=files, node=name):
                    free = empty.keys() - owned_by(files[0])
                    self.assertEqual({variable: value for variable, value in environment(node).items() if variable in free}, defaults)
                    self.assertEqual(environment(node), environment(without_file[name]))
                    self.assertEqual(node["image"], "mcp-v8:latest")
                    self.assertEqual(self.config_mount(node), (str(self.clone / "config"), True))

    def test_the_shell_overrides_the_file(self) -> None:
        self.write_env({"MCP_V8_HEAP_MB": "64", "MCP_V8_ALLOW_PACKAGES": "*"})
        variables = environment(self.resolve(("single-stateful",), {"MCP_V8_HEAP_MB": "32"})["mcp-v8"])
        self.assertEqual((variables["MCP_V8_HEAP_MB"], variables["MCP_V8_ALLOW_PACKAGES"]), ("32", "*"))

    def test_the_image_and_the_directory_change_for_every_service_that_has_them(self) -> None:
        self.write_env({**SECRET, "MCP_V8_IMAGE_TARGET": "toolchains", "MCP_V8_CONFIG_DIR": "/srv/mcp-v8"})
        for files in self.deployments:
            with self.subTest(files):
                services = self.resolve(files)
                self.assertEqual([service["build"]["target"] for service in services.values() if "build" in service], ["toolchains"])
                for name, service in services.items():
                    if name not in ("balancer", "s3"):
                        self.assertEqual(service["image"], "mcp-v8:toolchains", name)
                    has_mount = name in NODES or (name == "key" and files[0] in CLUSTERS)
                    self.assertEqual(self.config_mount(service), ("/srv/mcp-v8", True) if has_mount else None, name)


class UnsetSettingTests(unittest.TestCase):
    def test_an_unset_setting_does_not_remove_the_value_of_a_derived_image(self) -> None:
        """Docker removes a variable that a service names without a value. docs/mcp-servers.md sets this one with ENV."""
        clone = copy_project(Path(self.enterContext(tempfile.TemporaryDirectory())))
        self.assertNotIn("MCP_V8_MCP_SERVERS", resolve_in(clone, *file_options("single-stateful"))["mcp-v8"]["environment"])
