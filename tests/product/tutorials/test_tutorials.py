"""The four tutorials. The model is scripted, and Python's downloads come from loopback."""

import json
import tempfile
import unittest
from pathlib import Path

from tests.documentation import own_network
from tests.harness.python_runtime import RuntimeServer, runtime_directory
from tests.harness.testbed import RELAXED_TIMING, ScriptedModel

from .pages import blocks_of, run_blocks

FAULTY_LINE = "return sum(price for price, quantity in items)"
LOOP = "result = 0\n    for price, quantity in items:\n        result += price * quantity\n    return result"
RUN_TESTS = {"calls": [{"name": "bash", "input": {"command": "python3 test_cart.py"}}]}


def repair_with(code):
    edit = {"name": "edit", "input": {"file_path": "cart.py", "old_string": FAULTY_LINE, "new_string": code}}
    return [{"calls": [edit]}, RUN_TESTS, {"text": "The test prints: {result}"}]


SCRIPTS = {
    "failing test": [RUN_TESTS, *repair_with("return sum(price * quantity for price, quantity in items)")],
    "for loop": repair_with(LOOP),
}

# The tutorials use fixed ports. This runs on import, before any test has started a thread in the previous namespace.
runtime_directory()
own_network()


class Tutorials(unittest.TestCase):
    def file_with(self, text):
        path = Path(self.enterContext(tempfile.TemporaryDirectory())) / "file"
        path.write_text(text)
        return str(path)

    def follow(self, blocks, environment=None):
        failure = run_blocks(blocks, environment)
        assert not failure, failure

    def test_data_analysis_and_the_python_page(self):
        *steps, stop = blocks_of("tutorials/data-analysis")
        with RuntimeServer() as source:
            config = self.file_with(source.python_table() + "enabled = false\n")
            # Both pages use one server, because preparing Python takes most of the time.
            self.follow([*steps, *blocks_of("python"), stop], {"MCP_V8_NPM_REGISTRY": source.registry_url, "MCP_V8_CONFIG": config})

    def test_durable_program(self):
        self.follow(blocks_of("tutorials/durable-program"))

    def test_coding_agent(self):
        with ScriptedModel("--scripts", self.file_with(json.dumps(SCRIPTS))) as model:
            self.follow(blocks_of("tutorials/coding-agent"), model.node_environment)

    def test_three_nodes(self):
        config = self.file_with("\n".join(flag.removeprefix("--") for flag in RELAXED_TIMING))
        self.follow(blocks_of("tutorials/three-nodes"), {"MCP_V8_CONFIG": config})
