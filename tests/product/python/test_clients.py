"""Python through HTTP, MCP, the command line and agents. The tests that need packages from PyPI are in clients/."""

import base64
import json
import subprocess
import tempfile
from pathlib import Path

from tests.harness.testbed import Node, ScriptedModel, wait_until

from . import fixtures
from .client import REQUEST_TIMEOUT_SECS, Client, Task

FAILING = "def ratio(a, b):\n    return a / b\nratio(1, 0)"


def rpc(client, method, headers=None, path="/mcp", **params):
    return client.call(path, {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}, headers=headers)["result"]


def call_tool(client, name="run_python", **arguments):
    return rpc(client, "tools/call", name=name, arguments=arguments)


def text_of(result):
    return result["content"][0]["text"]


class HttpTest(fixtures.PythonTest):
    def test_discovery_and_raw_source(self):
        listed = self.alice.call("/api/me")["python"]["packages"]
        self.assertEqual(listed[:7], ["numpy", "pandas", "matplotlib", "openpyxl", "requests", "httpx", "scipy"])
        self.assertEqual(self.alice.call("/api/exec", b"7 // 2", headers={"Content-Type": "text/x-python"})["result"], 3)
        tool = self.alice.call("/api/code-tool", {"language": "python", "template": "python"})
        self.assertEqual(tool["name"], "run_python")
        for fact in "pandas", "/mnt/data", 'os.environ["API_TOKEN"]', self.web.address, "shop":
            self.assertIn(fact, tool["description"])
        self.assertEqual(self.alice.send("/api/code-tool", {"language": "bash"})[0], 400)

    def test_upload_starts_from_the_template(self):
        self.alice.call(f"/api/sessions/{self.session}/files/a?template=python", b"text", method="PUT")
        self.assertEqual(self.alice.result("import sys; open('a').read(), 'pandas' in sys.modules", session=self.session), ["text", True])

    def test_python_off(self):
        with Node(fixtures.program()) as node:
            client = Client(node.port)
            self.assertNotIn("python", client.call("/api/me"))
            self.assertNotIn("python", json.dumps(rpc(client, "tools/list")).lower())
            self.assertRegex(text_of(call_tool(client, code="1")), r"(?s)python_off.*--python")
            self.assertEqual(client.send("/api/code-tool", {"language": "python"})[1]["code"], "python_off")


class McpTest(fixtures.PythonTest):
    def test_session_and_key(self):
        first = call_tool(self.alice, code="n = input['n']", input={"n": 1}, session=self.session)
        self.assertIn("is new", text_of(first))
        for _ in range(2):
            reply = call_tool(self.alice, code="n += 1; {'n': n}", session=self.session, idempotency_key=self.session)
            self.assertRegex(text_of(reply), r'^Result:\n\{"n": ?2\}')

    def test_traceback_and_bad_arguments(self):
        reply = call_tool(self.alice, code=FAILING)
        self.assertTrue(reply["isError"])
        self.assertRegex(text_of(reply), r"(?s)^Traceback.*return a / b")
        self.assertEqual(text_of(reply).count("ZeroDivisionError"), 1)
        self.assertIn("`language` must be python", text_of(call_tool(self.alice, code="1", language="bash")))

    def test_figure(self):
        reply = call_tool(self.alice, code="import matplotlib.pyplot as plt\nplt.plot([1, 2])\nplt.show()\nint", wait_ms=120_000)
        images = [base64.b64decode(block["data"])[:4] for block in reply["content"] if block["type"] == "image"]
        self.assertEqual(images, [b"\x89PNG"], reply)
        self.assertIn("Result:\n<class 'int'>\n[image/png", text_of(reply))

    def test_tasks(self):
        meta = {
            "io.modelcontextprotocol/protocolVersion": "2026-07-28",
            "io.modelcontextprotocol/clientCapabilities": {"extensions": {"io.modelcontextprotocol/tasks": {}}},
        }
        headers = {"MCP-Protocol-Version": "2026-07-28", "MCP-Method": "tools/call", "MCP-Name": "run_python"}
        arguments = {"code": "tools.shop.pay(invoice='mcp')['done']", "wait_ms": 0}
        task = Task(self.alice, rpc(self.alice, "tools/call", headers, name="run_python", arguments=arguments, _meta=meta)["taskId"])
        task.decide(self.admin)
        self.assertEqual(task.result(), "pay")
        arguments = {"code": "7 // 2", "language": "python"}
        created = rpc(self.alice, "tools/call", path="/mcp?replies=structured", name="task_create", arguments=arguments)
        self.assertEqual(Task(self.alice, created["structuredContent"]["task_id"]).result(), 3)

    def test_access(self):
        viewer = Client(self.node.port, self.node.create_key(self.session, "--role=viewer"))
        self.assertRegex(text_of(call_tool(viewer, code="1")), "^forbidden")
        heap = self.alice.run("private = 1", session=self.session)["heap"]
        self.assertIn("heap_not_found", text_of(call_tool(self.bob, code="private", heap=heap)))


class CommandLineTest(fixtures.PythonTest):
    def setUp(self):
        super().setUp()
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        files = {
            "app/main.py": "import os\nfrom shop import prices\ntotal = prices.TOTAL\ntotal, os.path.exists('unused.py')",
            "app/shop/__init__.py": "",
            "app/shop/prices.py": "from .tax import RATE\nTOTAL = 21 * RATE",
            "app/shop/tax.py": "RATE = 2",
            "app/unused.py": "",
            "app/linked.py": "import link",
            "outside.py": "",
        }
        (self.directory / "app/shop").mkdir(parents=True)
        for name, text in files.items():
            (self.directory / name).write_text(text)
        (self.directory / "app/link.py").symlink_to("../outside.py")

    def cli(self, *arguments, stdin="", code=0, environment=None):
        options = {"cwd": self.directory, "env": environment or self.node.environment, "timeout": REQUEST_TIMEOUT_SECS}
        done = subprocess.run([fixtures.program(), *arguments], input=stdin, capture_output=True, text=True, check=False, **options)
        self.assertEqual(done.returncode, code, done)
        return (done.stderr if code else done.stdout).strip()

    def test_file_brings_its_imports(self):
        self.assertEqual(self.cli("exec", "app/main.py"), "(42, False)")
        task = Task(self.alice, self.cli("task", "create", "app/main.py"))
        self.assertEqual(task.result(), [42, False])
        self.assertEqual(task.end()["language"], "python")
        self.cli("template", "create", self.session, "app/main.py")
        self.addCleanup(self.cli, "template", "delete", self.session)
        self.assertEqual(self.cli("exec", "--language=py", "--template", self.session, "total"), "42")

    def test_schedule(self):
        schedule = self.cli("task", "create", "app/main.py", "--cron", "0 0 29 2 *")
        self.addCleanup(self.cli, "task", "cancel", schedule)
        self.assertEqual(Task(self.alice, self.cli("task", "trigger", schedule)).result(), [42, False])

    def test_without_a_server(self):
        (self.directory / "config.toml").write_text(fixtures.python_config([]))
        self.assertEqual(self.cli("exec", "--config=config.toml", "app/main.py", environment={"HOME": self.directory}), "(42, False)")

    def test_errors(self):
        printed = self.cli("exec", "--language=python", FAILING, code=1)
        self.assertRegex(printed, r"(?s)^Traceback.*division by zero\n\(script_error")
        self.assertEqual(printed.count("return a / b"), 1)
        self.assertIn("does not exist", self.cli("exec", "missing.py", code=2))
        self.assertRegex(self.cli("exec", "app/linked.py", code=1), r"(?s)link.py is left out.*ModuleNotFoundError")
        self.assertIn("exists on this machine", self.cli("exec", "--language=python", "open('outside.py')", code=1))

    def test_piped_repl(self):
        source = (
            "@staticmethod\ndef f(n):\n    n += 1\n\n    return n\nif False: a = 0\nelse: a = (1 +\n2)\nf(a)\n_ // 3\n.language js\n7 // 2"
        )
        lines = self.cli("repl", "--language=python", stdin=source).splitlines()
        self.assertEqual([line for line in lines if not line.startswith("Switched")], ["4", "1", "7"])


class AgentTest(fixtures.PythonTest):
    def test_agent_runs_python_and_survives_its_removal(self):
        def python(code):
            return {"calls": [{"name": "run_python", "input": {"code": code}}]}

        write = {"calls": [{"name": "write", "input": {"file_path": "n", "content": "21"}}]}
        steps = [write, python("n = int(open('n').read())"), python("tools.shop.pay(invoice='agent')\nn * 2"), {"text": "Got {result}"}]
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "scripts").write_text(json.dumps({"Double it": steps, "Once more": [python("n"), {"text": "Now {result}"}]}))
        model = self.enterContext(ScriptedModel("--scripts", directory / "scripts"))
        config = fixtures.services_config(directory)
        node = self.enterContext(fixtures.PythonNode("--mcp-tools=run_python", config=config, environment=model.node_environment))
        client = node.client
        # Without run_js, the MCP tool describes the node's features itself.
        [tool] = rpc(client, "tools/list")["tools"]
        self.assertIn(self.web.address, tool["description"])
        self.assertNotIn("run_js", tool["description"])

        path = (
            "/api/agents/" + client.call("/api/agents", {"prompt": "Double it", "model": "anthropic/any", "template": "python"})["agent_id"]
        )
        waiting = wait_until("the approval", lambda: client.call(f"{path}?wait=30").get("waiting"))
        self.assertEqual(waiting["message"], "a call in run_python needs an approval")
        Task(client, waiting["task_id"]).decide(client)
        self.assertEqual(wait_until("the answer", lambda: client.call(f"{path}?wait=30").get("answer")), "Got 42")

        node.flags[node.flags.index("--python")] = "--python=false"
        node.restart()
        client.call(f"{path}/messages", {"text": "Once more"})
        wait_until("the next answer", lambda: client.call(f"{path}?wait=30").get("answer", "").startswith("Now"))
        self.assertIn("Python", client.call(path)["answer"])
