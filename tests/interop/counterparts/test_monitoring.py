"""Phoenix as the OpenTelemetry collector of docs/monitoring.md, and Prometheus with the queries of the Grafana dashboard."""

import json
import re
import secrets

import httpx

from tests.harness.conda_fixtures import conda_program
from tests.harness.manual import substitute
from tests.harness.seaweedfs import BUCKET, SeaweedFs
from tests.harness.testbed import ROOT, TIMEOUT_SECS, ScriptedModel

from .counterpart_case import VENV_BIN, CounterpartCase, Server

conda_program("weed")


class MonitoringTests(CounterpartCase):
    def test_phoenix_receives_traces_before_and_after_its_restart(self):
        environment = {"PHOENIX_HOST": "127.0.0.1", "PHOENIX_TELEMETRY_ENABLED": "false", "PHOENIX_ALLOW_EXTERNAL_RESOURCES": "false"}
        phoenix = self.enterContext(Server(6006, VENV_BIN / "phoenix", "serve", environment=environment))
        model = self.enterContext(ScriptedModel())
        flags = ["--otlp-endpoint=http://localhost:4317", "--config", self.write("node.toml", '[agents]\nowners = ["*"]')]
        _, ana, ben = self.start_node_with_users(*flags, environment=model.node_environment)

        def spans():
            return httpx.get(f"{phoenix.url}/v1/projects/default/spans?limit=1000", timeout=TIMEOUT_SECS).json()["data"]

        def check_trace(user):
            trace, parent = secrets.token_hex(16), secrets.token_hex(8)
            user.json("/api/exec", {"code": "'confidential'", "session": "demo"}, traceparent=f"00-{trace}-{parent}-01")

            def is_complete():
                found = [span for span in spans() if span["context"]["trace_id"] == trace]
                missing_parents = {span["parent_id"] for span in found} - {span["context"]["span_id"] for span in found}
                return missing_parents == {parent} and any("commit" in span["name"] for span in found)

            phoenix.wait_until("a trace from the caller's span to the commit", is_complete, interval_secs=1)

        check_trace(ana)
        phoenix.kill()
        self.assertEqual(ben.result("6 * 7"), 42)
        phoenix.restart()
        check_trace(ben)
        ana.stopped_agent("/api/agents", {"prompt": "confidential"})
        phoenix.wait_until("the model call's span", lambda: "gen_ai.usage.output_tokens" in str(spans()), interval_secs=1)
        for private in "confidential", ana.token, ben.token:
            self.assertNotIn(private, str(spans()))

    def test_prometheus_answers_every_query_of_the_dashboard(self):
        bucket = self.enterContext(SeaweedFs())
        flags = ["--allowed-hosts=n1,n2,n3", "--s3-bucket", BUCKET]
        node, *users = self.start_node_with_users(*flags, port=8080, environment=bucket.node_environment)
        key = self.write("mcp-v8.key", node.create_key("prometheus", "--role=viewer"))
        config = substitute((ROOT / "deploy/prometheus/prometheus.yml").read_text(), "# authorization", "authorization")
        config = substitute(config, "/etc/prometheus/mcp-v8.key", str(key))
        # The namespace has no name server for the discovery of compute nodes.
        config = self.write("prometheus.yml", config.partition("    dns_sd_configs")[0])
        self.write("rules.yml", (ROOT / "deploy/prometheus/rules.yml").read_text())
        prometheus = self.enterContext(Server(9090, "prometheus", f"--config.file={config}", "--storage.tsdb.path=data"))
        node.restart()
        for user in users:
            task = user.json("/api/tasks", {"code": "1", "session": "demo"})
            user.json(f"/api/tasks/{task['task_id']}?wait=30")

        def has_data(query):
            parameters = {"query": query.replace("$__rate_interval", "5m")}
            response = httpx.get(f"{prometheus.url}/api/v1/query", params=parameters, timeout=TIMEOUT_SECS)
            return response.is_success and response.json()["data"]["result"]

        panels = json.loads((ROOT / "deploy/grafana/mcp-v8.json").read_text())["panels"]
        queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
        self.assertTrue(queries)
        for query in queries:
            prometheus.wait_until(f"data for {query}", lambda query=query: has_data(query), interval_secs=1)

        exported = set(re.findall(r"^# TYPE (\w+)", users[0].request("/metrics").text, re.M))
        self.assertEqual(exported - set(re.findall(r"`(\w+)`", (ROOT / "docs/metrics.md").read_text())), set())
