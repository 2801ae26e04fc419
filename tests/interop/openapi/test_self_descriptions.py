"""Judges a node's self-descriptions with outside tools.

Generates a client with openapi-python-client and uses it, and counts the tokens of `tools/list` with every feature on.
Needs bubblewrap, and the tokenizers from Hugging Face.
"""

import importlib
import importlib.util
import io
import json
import os
import subprocess
import sys
import tarfile
from pathlib import Path
from types import ModuleType
from typing import Any

import httpx
import pytest
from tokenizers import Tokenizer

from tests.harness.testbed import Node, reserve_port

TOKENS_MAX = 5000
TOKENIZERS = ("openai-community/gpt2", "HuggingFaceTB/SmolLM2-135M-Instruct")
CONFIG = """
allow-commands = true
projects-path = "projects"
mount = ["data=mounted"]
allow-net = ["api.example.com"]
allow-packages = ["*"]
[secrets.API_KEY]
value = "not-a-real-secret"
hosts = ["api.example.com"]
[mcp_servers.shop]
command = "true"
"""


def check_tool_list(http: httpx.Client) -> None:
    template = {"code": "const rates = {}", "description": "`rates`: dollars per unit"}
    http.put("/api/templates/rates", json=template).raise_for_status()
    tools = http.post("/mcp", json={"jsonrpc": "2.0", "id": 1, "method": "tools/list"}).json()["result"]["tools"]
    assert {"bash", "tools_search", "agent_start", "template_create"} <= {tool["name"] for tool in tools}
    text = json.dumps(tools, separators=(",", ":"))
    for name in TOKENIZERS:
        tokens = len(Tokenizer.from_pretrained(name).encode(text).ids)
        print(f"tools/list: {len(tools)} tools, {len(text)} bytes, {tokens} tokens with {name}")
        assert tokens < TOKENS_MAX


def generate_client(document: dict[str, Any]) -> None:
    Path("openapi.json").write_text(json.dumps(document))
    Path("generator.json").write_text('{"post_hooks": []}')
    options = ["--path=openapi.json", "--config=generator.json", "--meta=none", "--output-path=generated"]
    done = subprocess.run([sys.executable, "-m", "openapi_python_client", "generate", *options], capture_output=True, text=True, check=True)
    # The generator skips the alternative content types of a request body that it does not know, and prints that body.
    expected = ("Generating", "Warning(s)", "WARNING parsing", "Unsupported content type", "If you believe", "{", " ", "}")
    warnings = [line for line in (done.stdout + done.stderr).splitlines() if line and not line.startswith(expected)]
    assert not warnings, done.stdout + done.stderr
    operations = sum(map(len, document["paths"].values()))
    generated = len(list(Path("generated/api").glob("*/[!_]*.py")))
    print(f"openapi-python-client: {generated} of {operations} operations")
    assert generated == operations


def import_generated_package() -> ModuleType:
    spec = importlib.util.spec_from_file_location("generated", Path("generated/__init__.py").resolve())
    assert spec and spec.loader
    package = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(package)
    return package


def use_client(url: str) -> None:
    client = import_generated_package().Client(url)
    models = importlib.import_module("generated.models")
    file = importlib.import_module("generated.types").File

    def call(operation: str, *path: str, **arguments: object) -> Any:
        response = importlib.import_module(f"generated.api.{operation}").sync_detailed(*path, client=client, **arguments)
        assert response.status_code.value < httpx.codes.MULTIPLE_CHOICES, (operation, response.content)
        return response.parsed

    session = call("sessions.create_session", body=models.CreateSessionBody(), idempotency_key="a")
    name = session.name
    contents = bytes(range(256))
    call("sessions.write_file", name, "a.bin", body=file(io.BytesIO(contents)), session_id=session.session_id)
    assert call("sessions.read_file", name, "a.bin").payload.read() == contents
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("b"))
    call("sessions.unpack_files", name, body=file(io.BytesIO(archive.getvalue())))
    code = "return require('fs').readdirSync('.')"
    assert call("executions.exec_", body=models.ExecutionRequestBody(code=code, session=name)).result == ["a.bin", "b"]
    form = models.ExecFilesBody(code=code, files=[file(io.BytesIO(contents), "c")])
    assert call("executions.exec_", body=form).result == ["c"]
    call("sessions.import_session", "copy", body=call("sessions.export_session", name))
    first = call("sessions.list_sessions", limit=1, owner="admin")
    assert call("sessions.list_sessions", cursor=first.next_cursor, owner="admin").sessions[0].name == name
    log = models.AgentLog.from_dict({"events": [{"seq": 1, "time": "", "type": "note", "text": "a"}]})
    assert isinstance(log.events[0], models.AgentEventNote)
    print("the generated client runs code, transfers files and pages")


def test_tool_list_and_generated_client(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program = os.environ["PROGRAM"]
    monkeypatch.chdir(tmp_path)
    Path("config.toml").write_text(CONFIG)
    Path("projects").mkdir()
    Path("mounted").mkdir()
    unused_url = f"http://127.0.0.1:{reserve_port()}"
    environment = {"OPENAI_API_KEY": "not-a-real-key", "OPENAI_BASE_URL": unused_url}
    with (
        Node(program, "--config=config.toml", f"--npm-registry={unused_url}", directory=Path.cwd(), environment=environment) as node,
        httpx.Client(base_url=node.url, timeout=120) as http,
    ):
        check_tool_list(http)
        generate_client(http.get("/api/openapi.json").json())
        use_client(node.url)
