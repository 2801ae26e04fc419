"""What Python adds to the MCP tool list."""

import json

from tokenizers import Tokenizer

from tests.harness.testbed import Node
from tests.product.python import fixtures
from tests.product.python.client import Client

ADDED_TOKENS_MAX = 400


def tool_list(node):
    with node:
        tools = Client(node.port).call("/mcp", {"jsonrpc": "2.0", "id": 1, "method": "tools/list"})["result"]["tools"]
    return json.dumps(tools, separators=(",", ":"))


class TokenTest(fixtures.PythonTest):
    def test_added_tokens(self):
        without = tool_list(Node(fixtures.program()))
        many = [*fixtures.PACKAGES, *(f"package-{number}==1.{number}.0" for number in range(100))]
        lists = {
            "the usual packages": tool_list(fixtures.PythonNode(packages=fixtures.PACKAGES)),
            "106 packages": tool_list(fixtures.PythonNode(packages=many, is_prepared=False)),
        }
        for name in "openai-community/gpt2", "HuggingFaceTB/SmolLM2-135M-Instruct":
            tokenizer = Tokenizer.from_pretrained(name)
            for label, text in lists.items():
                self.assertIn('"run_python"', text)
                added = len(tokenizer.encode(text).ids) - len(tokenizer.encode(without).ids)
                print(f"{label}: {added} tokens with {name}")
                self.assertLessEqual(added, ADDED_TOKENS_MAX)
