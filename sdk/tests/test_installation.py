"""Installs the Python packages outside the checkout, and runs the documented examples."""

import os
import shutil
import sys
import tomllib

import pytest
from support import PROGRAM, ROOT, examples, output_of

VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]


@pytest.fixture
def install(tmp_path):
    """Installs packages into a new virtual environment, and returns a function that runs code there."""

    def install(*packages):
        python = tmp_path / "venv/bin/python"
        pins = tmp_path / "pins.txt"
        export = ["export", "--project", ROOT / "tests", "--frozen", "--only-group=libraries", "--no-hashes"]
        pins.write_text(output_of(sys.executable, "-m", "uv", *export))
        output_of(sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv")
        output_of(sys.executable, "-m", "uv", "pip", "install", "--python", python, "-c", pins, "--build-constraints", pins, *packages)
        return lambda code: output_of(python, "-c", code, cwd=tmp_path, env={"PATH": os.defpath})

    yield install
    shutil.rmtree(tmp_path)


def test_examples_run_from_the_wheels(tmp_path, install):
    env = {**os.environ, "SOURCE_DATE_EPOCH": "1700000000"}
    output_of(ROOT / "packaging/wheel.py", tmp_path, PROGRAM, VERSION, "2.34", os.uname().machine, "0", env=env)
    output_of(ROOT / "packaging/client_wheel.py", tmp_path, env=env)
    assert (tmp_path / f"mcp_v8_client-{VERSION}-py3-none-any.whl").exists()
    python = install(*tmp_path.glob("*.whl"))
    for page in "README.md", "docs/libraries.md":
        code, expected = examples(page, "python")
        assert python(code) == expected


def test_client_installs_from_a_git_url(tmp_path, install, node):
    repository = tmp_path / "repository"
    shutil.copytree(ROOT / "sdk/python", repository / "sdk/python", ignore=shutil.ignore_patterns("__pycache__"))
    for command in ["init"], ["add", "."], ["-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "-m", "Add the client"]:
        output_of("git", *command, cwd=repository)
    python = install(f"git+{repository.as_uri()}#subdirectory=sdk/python")
    assert python(f"import mcp_v8; print(mcp_v8.connect({node.url!r}, key={node.key!r}).run('6 * 7').result)") == "42\n"


def test_openai_agents_example(model_env):
    env = {**model_env, "PYTHONPATH": ROOT / "sdk/python", "OPENAI_AGENTS_DISABLE_TRACING": "1"}
    assert output_of(sys.executable, ROOT / "sdk/python/examples/openai_agents.py", env=env) == "Running code...\nSpent Result:\n42\n"
