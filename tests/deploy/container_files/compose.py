"""Resolves Compose files with Compose itself, which needs no engine for that."""

import json
import os
import secrets
import shutil
from pathlib import Path

from tests.harness.testbed import ROOT, Argument

from .commands import run

CLUSTERS = ("cluster-stateful", "cluster-stateless")
SINGLE_NODES = ("single-stateful", "single-stateless")
# Each of the four main files, alone and with each set of its overlays.
DEPLOYMENTS = [
    (base, *overlays)
    for bases, auth, commands in ((CLUSTERS, "auth", "commands"), (SINGLE_NODES, "single-auth", "single-commands"))
    for base in bases
    for overlays in ([], [auth], [commands], [auth, commands])
]


def file_options(*names: str) -> list[str]:
    return [f"--file=docker-compose.{name}.yml" for name in names]


def config(*command: Argument, directory: Path, variables: dict[str, str]) -> str:
    """Returns the output of a `config` command. The developer's variables do not apply."""
    done = run(*command, cwd=directory, env=variables)
    # An unset variable or an obsolete attribute causes only a warning.
    assert done.returncode == 0 and not done.stderr, f"Compose reports a problem for {' '.join(map(str, command[1:]))}: {done.stderr}"
    return done.stdout


def resolve_in(directory: Path, *options: str, variables: dict[str, str] | None = None, program: Argument = "") -> dict[str, dict]:
    """Returns the merged services of the project in a directory."""
    command = [program or os.environ["COMPOSE"], "--project-name=test", "--profile=*", *options, "config", "--format=json"]
    return json.loads(config(*command, directory=directory, variables=variables or {}))["services"]


def resolve(*names: str, env_file: str = os.devnull, has_secret: bool = True) -> dict[str, dict]:
    """Returns the merged services of the files docker-compose.NAME.yml. The developer's .env does not apply."""
    variables = {"MCP_V8_CLUSTER_SECRET": secrets.token_hex(32)} if has_secret else {}
    return resolve_in(ROOT, f"--env-file={env_file}", *file_options(*names), variables=variables)


def copy_project(directory: Path) -> Path:
    """Copies what Compose reads in a new clone, and returns the copy. It has no .env, and nothing of the developer's in config."""
    clone = directory / "clone"
    shutil.copytree(ROOT / "deploy", clone / "deploy")
    (clone / "config").mkdir()
    for file in *ROOT.glob("docker-compose.*.yml"), ROOT / "config/README.md":
        shutil.copy(file, clone / file.relative_to(ROOT))
    return clone
