"""The opening examples of the pages that need a model, shell commands, an MCP server or a configuration file."""

import json
import queue
import textwrap
import threading
from base64 import b64encode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.documentation import BLOCK
from tests.harness.manual import code_block, substitute
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import ROOT, TIMEOUT_SECS, ScriptedModel
from tests.product.tutorials.pages import run_blocks

from .counterpart_case import CounterpartCase

SERVERS = npm_fixture("mcp-servers")
EDIT = {"name": "edit", "input": {"file_path": "cart.py", "old_string": "sum(price", "new_string": "sum(price * quantity"}}
ORDERS = {"name": "run_js", "input": {"code": "await tools.orders({ customer: 'c1' })"}}
SCRIPTS = {"failing test": [{"calls": [EDIT]}], "spent": [{"calls": [ORDERS]}]}
# The scripted model only streams.
MODELS = {
    "pydantic_ai": "model = 'anthropic:claude-sonnet-5-6'",
    "deepagents": "from langchain_anthropic import ChatAnthropic; model = ChatAnthropic(model='claude-sonnet-5-6', streaming=True)",
}
APPLICATION = """python3 - <<'END'
import asyncio, {framework}
import mcp_v8
{model}
def orders(customer: str) -> None:
    print("orders of", customer)
async def main():
{example}
asyncio.run(main())
END
"""


def blocks_of(*pages):
    blocks = [BLOCK.findall((ROOT / f"docs/{page}.md").read_text()) for page in pages]
    assert all(blocks), f"one of {pages} has no example"
    return [block for page in blocks for block in page]


class WebhookHandler(BaseHTTPRequestHandler):
    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.events.put((self.path, event["type"], "webhook-signature" in self.headers))
        self.send_response(204)
        self.end_headers()


class ExampleTests(CounterpartCase):
    def setUp(self):
        super().setUp()
        self.model = self.enterContext(ScriptedModel("--scripts", self.write("scripts.json", json.dumps(SCRIPTS))))

    def follow(self, *blocks):
        # `doctor` fails if the terminal and commands find different programs, so both search /usr/local first.
        failure = run_blocks([("PATH=$HOME/bin:/usr/local/bin:$PATH\n", ""), *blocks], self.model.node_environment)
        assert not failure, failure

    def test_agents_and_commands(self):
        project, server, *_ = blocks_of("tutorials/coding-agent")
        commit = "(cd projects/shop; git init; git add .; git -c user.name=test -c user.email=test@localhost commit -m Start)\n"
        check = "git show fix-total:cart.py\n", "…price * quantity…"
        pages = blocks_of("models", "commands", "background", "agents", "projects", "git")
        self.follow(project, (commit, ""), server, *pages, check)

    def test_mcp_servers_and_tools(self):
        install = f"cp {SERVERS}/package.json .; ln -s {SERVERS}/node_modules; printf 'offline=true\\nupdate-notifier=false' >.npmrc\n"
        self.follow((install, ""), *blocks_of("mcp-servers", "tools"))

    def test_frameworks(self):
        for framework, model in MODELS.items():
            example = textwrap.indent(code_block("docs/frameworks.md", containing=f"from mcp_v8.{framework} import"), "    ")
            self.follow((APPLICATION.format(framework=framework, model=model, example=example), "orders of c1"))

    def test_environments(self):
        project = self.write("projects/shop/.gitignore", ".env.test\n").parent
        self.write("projects/shop/.env.test", "copied")
        self.write("projects/shop/manage.py", "open('migrated', 'w').write(open('.env.test').read())")
        self.output_of("/usr/bin/python3", "-m", "venv", "--without-pip", project / ".venv")
        config = self.write("node.toml", code_block("docs/environments.md", containing="copy-ignored"))
        flags = ["--config", config, "--allow-commands", "--projects-path", project.parent]
        node = self.start_node(*flags, port=8080, environment=self.model.node_environment)
        agent = node.cli("agent", "run", "--detach", "--project=shop", "Hello")
        self.assertEqual(node.cli("session", "cp", f"agent-{agent}:migrated", "-"), "copied")

    def test_approvals_and_webhooks(self):
        receiver = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), WebhookHandler))
        receiver.events = queue.Queue()
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        self.addCleanup(receiver.shutdown)
        self.serve_https(hooks=receiver.server_port)
        secret = "whsec_" + b64encode(bytes(32)).decode()
        self.write("/run/secrets/agents-webhook", secret)
        rules = code_block("docs/approvals.md", containing="[net.payments]")
        webhooks = code_block("docs/webhooks.md", containing="[agents]")
        # Both examples have a `[tools]` table, which a file can have only once.
        tools, agents = webhooks.split("[agents]")
        config = self.write("node.toml", f"{substitute(rules, '[tools]', tools)}\n[agents]{agents}")
        environment = {**self.model.node_environment, "APPROVALS_WEBHOOK_SECRET": secret}
        node = self.start_node("--config", config, "--net-ca", self.certificate, port=8080, environment=environment)
        create, decide = blocks_of("approvals")
        self.follow(create)
        self.assertEqual(receiver.events.get(timeout=TIMEOUT_SECS), ("/approvals", "approval.requested", True))
        self.follow(decide)
        node.cli("agent", "run", "Hello")
        self.assertEqual(receiver.events.get(timeout=TIMEOUT_SECS), ("/agents", "agent.idle", True))
