"""Resolves Compose files with Compose itself, which needs no engine for that."""

import json
import os
import secrets

from tests.harness.testbed import ROOT

from .commands import run


def resolve(*names: str, env_file: str = os.devnull, has_secret: bool = True) -> dict[str, dict]:
    """Returns the merged services of the files docker-compose.NAME.yml. The developer's .env and variables do not apply."""
    files = [f"--file=docker-compose.{name}.yml" for name in names]
    variables = {"MCP_V8_CLUSTER_SECRET": secrets.token_hex(32)} if has_secret else {}
    options = ["--project-name=test", "--profile=*", f"--env-file={env_file}"]
    done = run(os.environ["COMPOSE"], *options, *files, "config", "--format=json", cwd=ROOT, env=variables)
    # An unset variable or an obsolete attribute causes only a warning.
    assert done.returncode == 0 and not done.stderr, f"Compose reports a problem in {' + '.join(names)}: {done.stderr}"
    return json.loads(done.stdout)["services"]
