"""The Helm chart passes settings and files to every node."""

import json
import re
import tempfile
import unittest

from tests.harness.conda_fixtures import conda_program
from tests.harness.testbed import ROOT

from .commands import output

# The voters' and the compute nodes'.
POD_TEMPLATES = 2


def render(**values: object) -> str:
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"image": {"repository": "registry.example/mcp-v8"}, **values}, file)
        file.flush()
        return output(conda_program("helm"), "template", "test", ROOT / "deploy/helm/mcp-v8", "--values", file.name)


def checksums(**values: object) -> list[str]:
    return re.findall(r'"checksum/config":"(\w+)"', render(**values))


class ChartTests(unittest.TestCase):
    def test_a_file_is_in_the_config_map(self) -> None:
        content = '{\n  "mcpServers": {}\n}\n'
        (config_map,) = (document for document in render(configFiles={"mcp.json": content}).split("---") if "kind: ConfigMap" in document)
        self.assertIn(f'\n  "mcp.json": {json.dumps(content)}\n', config_map)

    def test_only_a_changed_file_restarts_the_pods(self) -> None:
        first, second = (checksums(configFiles={"mcp.json": content}) for content in ("{}", "{ }"))
        self.assertEqual(len(first), POD_TEMPLATES)
        self.assertTrue(set(first).isdisjoint(second))
        # `--reuse-values` omits a value that the installed chart did not have.
        self.assertEqual(checksums(configFiles=None), checksums())

    def test_a_file_cannot_replace_the_configuration_or_have_a_path(self) -> None:
        for name in "config.toml", "servers/mcp.json":
            with self.subTest(name), self.assertRaisesRegex(AssertionError, "schema"):
                render(configFiles={name: ""})

    def test_env_replaces_the_default_of_the_allowed_hosts(self) -> None:
        setting = re.compile(r"name: MCP_V8_ALLOWED_HOSTS,?\s+value: ([^\s}]+)")
        self.assertEqual(setting.findall(render()), ['"*"'] * POD_TEMPLATES)
        replaced = render(env=[{"name": "MCP_V8_ALLOWED_HOSTS", "value": "js.example"}])
        self.assertEqual(setting.findall(replaced), ["js.example"] * POD_TEMPLATES)
