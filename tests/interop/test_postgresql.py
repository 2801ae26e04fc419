"""Debian's PostgreSQL in a shell command, started as the manual shows."""

import json
import os
import urllib.request
from typing import Any

from tests.harness.manual import code_block
from tests.harness.testbed import Node

EXAMPLE = code_block("docs/commands-setup.md", containing="initdb")


def run_script(node: Node, script: str) -> Any:
    body = json.dumps({"language": "bash", "code": script}).encode()
    request = urllib.request.Request(f"{node.url}/api/exec", body, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=180) as response:
        return json.load(response)


def test_server_answers_a_parallel_query() -> None:
    query = "set force_parallel_mode = on; select 'sum', sum(n) from numbers"
    script = f"""{EXAMPLE}
        psql -h /tmp postgres -c 'create table numbers as select generate_series(1, 1000) n'
        psql -h localhost postgres -Atc "{query}"
        pg_ctl -D /tmp/pg stop"""
    with Node(os.environ["PROGRAM"], "--allow-commands") as node:
        reply = run_script(node, script)
    assert reply["exit_code"] == 0, reply
    assert "(1 row)" in reply["output"], reply
    assert "sum|500500" in reply["output"], reply
    assert "--commands-allow-net" not in str(reply.get("warnings")), reply


def test_shared_buffers_count_towards_the_memory_limit() -> None:
    script = """PATH=/usr/lib/postgresql/15/bin:$PATH
        initdb -D /tmp/pg >/dev/null && pg_ctl -D /tmp/pg -o '-k /tmp -c shared_buffers=1GB' start
        psql -h /tmp postgres -c "create unlogged table pages (filler char(1000))" \\
            -c "insert into pages select 'x' from generate_series(1, 400000)"
        sleep 60"""
    node = Node(os.environ["PROGRAM"], "--allow-commands", "--config=config.toml")
    (node.directory / "config.toml").write_text("[commands]\nmemory-mb = 200")
    with node:
        reply = run_script(node, script)
    assert "server started" in reply["output"], reply
    assert "`memory-mb`" in reply["error"]["message"], reply
