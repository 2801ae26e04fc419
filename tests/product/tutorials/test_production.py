"""The checklist passes on a cluster that follows it, and fails on a node with default settings."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.testbed import ROOT, Cluster, Node, Process, reserve_port, wait_until

from .pages import PROGRAM, blocks_of, run_blocks

# A node with default settings has enough slots and space, a correct clock, one version and the same kernel.
PASSED_BY_DEFAULT = ("runs_max", "disk_free_bytes", "clock_offset", ".version", ".hazards")


class HttpsNode(Node):
    def wait_ready(self):
        self.first_line()


def create_certificates(directory):
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
    leaf = "-CA ca.crt -CAkey ca.key -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    for name, options in ("ca", ""), ("node", leaf):
        command = f"{request} -subj /CN={name} -keyout {name}.key -out {name}.crt {options}"
        subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)


class Checklist(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.functions, *self.checks = blocks_of("production")

    def start_prometheus(self, nodes, key):
        job = {
            "job_name": "mcp-v8",
            "scheme": "https",
            "scrape_interval": "5s",
            "tls_config": {"ca_file": "ca.crt"},
            "authorization": {"credentials": key},
            "static_configs": [{"targets": [node.address for node in nodes]}],
        }
        config = self.directory / "prometheus.yml"
        config.write_text(json.dumps({"rule_files": [str(ROOT / "deploy/prometheus/rules.yml")], "scrape_configs": [job]}))
        address = f"127.0.0.1:{reserve_port()}"
        self.enterContext(Process("prometheus", f"--config.file={config}", f"--web.listen-address={address}", "--storage.tsdb.path=data"))
        return f"http://{address}"

    def test_a_configured_cluster_passes(self):
        create_certificates(self.directory)
        ca, certificate, key, backups = (str(self.directory / name) for name in ("ca.crt", "node.crt", "node.key", "backups"))
        tls = {"MCP_V8_CLUSTER_TLS_CA": ca, "MCP_V8_CLUSTER_TLS_CERT": certificate, "MCP_V8_CLUSTER_TLS_KEY": key}
        flags = ["--auth=keys", "--quota-runs=4", "--quota-stored-mb=100", "--voters=3"]
        flags += [f"--tls-cert={certificate}", f"--tls-key={key}", f"--backup-dir={backups}"]
        with Cluster(PROGRAM, *flags, environment=tls, node_type=HttpsNode) as cluster:
            first = cluster.nodes[0]
            environment = {**tls, "MCP_V8_ENDPOINTS": cluster.endpoints, "CURL_CA_BUNDLE": ca, "BACKUP_DIR": backups}
            wait_until("a healthy cluster", lambda: not run_blocks([("mcp-v8 admin status", "")], environment), interval_secs=1)
            for variable, role in ("MCP_V8_TOKEN", "admin"), ("USER_TOKEN", "user"), ("METRICS_TOKEN", "viewer"):
                environment[variable] = first.cli("key", "create", f"test-{role}", "--role", role, "--endpoints", cluster.endpoints)
            environment["MCP_V8_URL"] = f"https://{first.address}"
            environment["PROMETHEUS_URL"] = self.start_prometheus(cluster.nodes, environment["METRICS_TOKEN"])
            [scrape] = [check for check in self.checks if "/api/v1/query" in check[0]]
            wait_until("the first scrapes", lambda: not run_blocks([scrape], environment), interval_secs=1)
            for check in self.checks:
                failure = run_blocks([self.functions, check], environment)
                assert not failure, check[0] + failure

    def test_a_default_node_fails_and_a_stopped_node_passes_nothing(self):
        endpoint = f"127.0.0.1:{reserve_port()}"
        with Node(PROGRAM, f"--cluster-addr={endpoint}", "--node-id=single") as node:
            environment = {
                "MCP_V8_URL": node.url,
                "MCP_V8_ENDPOINTS": endpoint,
                "MCP_V8_TOKEN": "none",
                "USER_TOKEN": "none",
                "BACKUP_DIR": str(self.directory),
                "PROMETHEUS_URL": node.url,
            }
            passed = [check for check in self.checks if not run_blocks([self.functions, check], environment)]
        assert passed == [check for check in self.checks if any(word in check[0] for word in PASSED_BY_DEFAULT)], passed
        for check in passed:
            assert run_blocks([self.functions, check], environment), check
