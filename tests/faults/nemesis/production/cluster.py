"""A cluster with mutual TLS, behind nginx, that commits to SeaweedFS. Both servers run in the hub's namespace."""

import re
from pathlib import Path

from tests.harness.conda_fixtures import conda_program
from tests.harness.seaweedfs import BUCKET
from tests.harness.testbed import ROOT

from ..client import Endpoint
from ..maintenance.cluster import ManagedCluster
from ..maintenance.operations import SECRET
from ..nodes import HTTP_PORT, Node
from ..options import Options
from .bucket import LIVE_PREFIX, Bucket
from .certificates import Authority
from .relay import Relay
from .responses import NET_TABLES

NGINX_CONFIG = ROOT / "deploy/nginx.conf"
# The shortest period. The leader lists the archive every 12 periods, and a recovery waits for three.
CLAIM_SECS = 1


class ProductionCluster(ManagedCluster):
    bucket: Bucket

    def __init__(self, options: Options, directory: Path) -> None:
        super().__init__(options, directory)
        self.authority = Authority(directory / "certificates")
        self.relays: dict[Node, Relay] = {}
        del self.environment[SECRET]
        self.admin_environment = self.authority.environment("operator")

    def configuration(self) -> str:
        return super().configuration() + NET_TABLES

    def start(self) -> None:
        # The hub has no route to a package registry.
        for program in "nginx", "weed":
            conda_program(program)
        super().start()
        self.start_nginx()

    def start_dependencies(self) -> None:
        self.bucket = Bucket(self.directory / "seaweedfs")
        self.bucket.environment = {"HOME": str(self.bucket.directory)}
        self.enter_context(self.bucket)
        self.relays = {node: Relay(self.bucket.port) for node in [*self.nodes, self.recovery_node]}
        for node in self.nodes:
            self.authority.issue(node)
            node.environment |= self.authority.environment(node.name) | self.bucket_environment(node, LIVE_PREFIX)

    def bucket_environment(self, node: Node, prefix: str) -> dict[str, str]:
        return {
            **self.bucket.node_environment,
            "AWS_ENDPOINT_URL": self.relays[node].url,
            "MCP_V8_S3_BUCKET": BUCKET,
            "MCP_V8_S3_PREFIX": prefix,
            "MCP_V8_S3_DURABILITY": "commit",
            "MCP_V8_S3_CLAIM_SECS": str(CLAIM_SECS),
        }

    def start_nginx(self) -> None:
        directory = self.directory / "nginx"
        directory.mkdir()
        (directory / "nginx.conf").write_text(self.nginx_configuration())
        # Without a master process, no worker can outlive the run. The default user's group does not exist on Debian.
        flags = ["-p", str(directory), "-c", "nginx.conf", "-e", "stderr", "-g", "daemon off; master_process off; user root;"]
        nginx = self.launch("nginx", "env", "-i", conda_program("nginx"), *flags)
        self.balancer = balancer = Endpoint("127.0.0.1", HTTP_PORT, self.options.timeout_secs)
        self.wait("nginx to start", lambda: not nginx.is_running() or balancer.request("GET", "/readyz").status == 200)
        if not nginx.is_running():
            raise RuntimeError(f"nginx has exited: {nginx.log()}")

    def nginx_configuration(self) -> str:
        """Changes only addresses and file paths, so that the run tests the shipped retry rules and timeouts."""
        temporary_paths = "".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        replacements = {
            r"^ *server n1(:.*\n)(?: *server n[23]:.*\n)+": "".join(rf"server {node.address}\1" for node in self.nodes),
            r"^ *listen ": "listen 127.0.0.1:",
            r"^pid .*": "pid nginx.pid;",
            r"^http \{": f"http {{ {temporary_paths}",
        }
        text = NGINX_CONFIG.read_text()
        for pattern, replacement in replacements.items():
            text, count = re.subn(pattern, replacement, text, flags=re.MULTILINE)
            if not count:
                raise RuntimeError(f"nothing in {NGINX_CONFIG} matches {pattern}")
        return text
