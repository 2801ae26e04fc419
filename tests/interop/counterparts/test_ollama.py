"""Ollama as the local model server of docs/models.md. The model is too small to call tools, so this checks conversations."""

from huggingface_hub import snapshot_download

from tests.harness.conda_fixtures import conda_program
from tests.harness.fixture_cache import CACHE_ROOT, create_once
from tests.harness.manual import code_block

from .counterpart_case import CounterpartCase, Server, documented_flags

OLLAMA = conda_program("ollama")
FILES = ["config.json", "tokenizer.json", "tokenizer_config.json", "model.safetensors"]
WEIGHTS = create_once(
    CACHE_ROOT / "smollm2", lambda path: snapshot_download("HuggingFaceTB/SmolLM2-135M-Instruct", allow_patterns=FILES, local_dir=path)
)
# Ollama accepts tools only for a model whose template uses them.
TEMPLATE = """{{ range .Tools }}{{ .Function.Name }} {{ end }}{{ range .Messages }}<|im_start|>{{ .Role }}
{{ .Content }}<|im_end|>
{{ end }}<|im_start|>assistant
"""


class OllamaTests(CounterpartCase):
    def test_conversations_continue_after_a_restart(self):
        example = code_block("docs/models.md", containing="ollama serve")
        server_variables, node_variables = (dict([line.split()[0].split("=")]) for line in example.splitlines())
        flags = documented_flags("docs/models.md", "ollama serve")
        ollama = self.enterContext(Server(11434, OLLAMA, "serve", environment={**server_variables, "OLLAMA_NO_CLOUD": "1"}))
        self.write("Modelfile", f"FROM {WEIGHTS}\nPARAMETER num_thread 1\nPARAMETER top_k 1\n")
        self.output_of(OLLAMA, "create", "without-tools")
        self.write("Modelfile", f'FROM without-tools\nTEMPLATE """{TEMPLATE}"""\n')
        self.output_of(OLLAMA, "create", flags[-1].removeprefix("chat/"))
        config = self.write("node.toml", f'[agents]\nowners = ["*"]\n[models.options."{flags[-1]}"]\noutput-tokens = 16\n')
        node, ana, ben = self.start_node_with_users(*flags, "--config", config, environment=node_variables)

        question = {"prompt": "What is the capital of France?", "budget": {"turns": 1}}
        agents = {user: user.stopped_agent("/api/agents", question) for user in (ana, ben)}
        ollama.stop()
        ollama.restart()
        node.restart()
        for user, agent in agents.items():
            path = f"/api/agents/{agent['agent_id']}"
            agent = user.stopped_agent(f"{path}/messages", {"text": "And of Italy?"})
            self.assertEqual(agent["turns"], 2, agent)
            first, second = (event for event in user.json(f"{path}/log")["events"] if event["type"] == "turn")
            self.assertIn("Paris", first["text"])
            self.assertGreater(second["usage"]["input_tokens"], first["usage"]["input_tokens"])
            self.assertIn(second["usage"]["output_tokens"], range(1, 17))

        for model, cause in ("chat/without-tools", "does not support tools"), ("chat/missing", "not found"):
            self.assertIn(cause, ana.stopped_agent("/api/agents", {**question, "model": model})["error"])
