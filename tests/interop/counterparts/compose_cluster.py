"""Three nodes with Python behind HAProxy, at the address and with the settings that the manual gives for Compose."""

import os
import re
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from tests.harness.index_fixture import index_fixture
from tests.harness.manual import code_block
from tests.harness.python_runtime import RuntimeServer, runtime_directory
from tests.harness.testbed import ROOT, TIMEOUT_SECS, Cluster

from .counterpart_case import Server

runtime_directory()
index_fixture()

URL = "http://balancer:8080"


def documented_variables(page: str, containing: str) -> dict[str, str]:
    """The lines of an environment file in the manual, without those for Compose itself."""
    lines = code_block(page, containing=containing).splitlines()
    return dict(line.split("=", 1) for line in lines if not line.startswith("COMPOSE_"))


@contextmanager
def compose_cluster(variables: Mapping[str, str], tables: str = "") -> Iterator[Cluster]:
    """`variables` are those of `.env`. Pyodide and its wheels come from loopback."""
    with RuntimeServer() as packages:
        packages.add_to_index(index_fixture())
        cluster = Cluster(os.environ["PROGRAM"], "--config=../config.toml", environment={"MCP_V8_AUTH": "keys", **variables})
        config = f'npm-registry = "{packages.registry_url}"\n{tables}\n{packages.python_table()}'
        (cluster.directory / "config.toml").write_text(config)
        addresses = {f"{node.name}:8080": node.address for node in cluster.nodes}
        balancer = cluster.directory / "haproxy.cfg"
        balancer.write_text(re.sub("|".join(addresses), lambda match: addresses[match[0]], (ROOT / "deploy/haproxy.cfg").read_text()))
        haproxy = shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin") or "haproxy"
        with cluster, Server(8080, haproxy, "-db", "-n", "200", "-f", balancer):
            for node in cluster.nodes:
                node.timeout_secs = 5 * TIMEOUT_SECS
            cluster.nodes[0].wait_until("Python", lambda: any("Python is ready" in node.log() for node in cluster.nodes), interval_secs=1)
            yield cluster
