"""MCP's everything server, under the command that "Extending the image" in docs/mcp-servers.md names."""

import json
import os
import tempfile
import unittest
from pathlib import Path

from tests.harness.testbed import Node

from ..configured_nodes import PROGRAM
from ..tool_results import images_of, text_of
from .reference_node import Owner, installed

COMMAND = "mcp-server-everything"


class EverythingServer(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        servers = Path(cls.enterClassContext(tempfile.TemporaryDirectory())) / "mcp.json"
        servers.write_text(json.dumps({"mcpServers": {"everything": {"command": COMMAND}}}))
        path = f"{installed(COMMAND).parent}:{os.environ['PATH']}"
        environment = {"PATH": path, "MCP_V8_MCP_SERVERS": str(servers), "ANTHROPIC_API_KEY": "made-up-key"}
        cls.node = cls.enterClassContext(Node(PROGRAM, "--auth=keys", environment=environment))
        cls.ana, cls.ben = Owner(cls.node, "ana"), Owner(cls.node, "ben")

    def test_results_of_each_type(self):
        self.assertIn("42", self.ana.evaluate("await tools.everything.get_sum({ a: 40, b: 2 })"))
        weather = self.ana.evaluate('await tools.everything.get_structured_content({ location: "Chicago" })')
        self.assertEqual(set(weather), {"temperature", "conditions", "humidity"})
        self.assertEqual(len(images_of(self.ana.call("run_js", code="await tools.everything.get_tiny_image()"))), 1)
        for call in "get_resource_links({ count: 1 })", "get_resource_reference({})":
            self.assertIn("demo://resource/", str(self.ana.evaluate(f"await tools.everything.{call}")))
        slow_call = "await tools.everything.trigger_long_running_operation({ duration: 1, steps: 2 })"
        self.assertIn("completed", self.ana.evaluate(slow_call))

    def test_server_does_not_inherit_the_keys_of_the_node(self):
        variables = str(self.ana.evaluate("await tools.everything.get_env()"))
        self.assertIn(str(self.node.directory), variables)
        self.assertNotIn("made-up-key", variables)

    def test_sampling_and_task_only_tools_are_unavailable(self):
        for call in 'trigger_sampling_request({ prompt: "Hello" })', 'simulate_research_query({ topic: "cats" })':
            self.assertIn("there is no tool", text_of(self.ana.call("run_js", code=f"await tools.everything.{call}")))

    def test_state_is_private_and_ends_with_the_node(self):
        def toggle(owner):
            return owner.evaluate("await tools.everything.toggle_simulated_logging()").split()[0]

        self.assertEqual([toggle(self.ana), toggle(self.ben), toggle(self.ben)], ["Started", "Started", "Stopped"])
        self.node.restart()
        self.assertEqual(toggle(self.ana), "Started")
