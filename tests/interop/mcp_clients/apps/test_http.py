"""The clients connect with a bearer key to three nodes behind a round-robin proxy."""

import json
import re
import time

from ..configured_nodes import BalancedCluster
from .app_test import AppTest
from .applications import APPS
from .conversation import Conversation
from .measurements import record

# Longer than the default timeout of the TypeScript SDK, which is 60 s.
LONG_WAIT_SECS = 75


class Http(AppTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(BalancedCluster())

    def setUp(self):
        self.cluster.start()
        self.cluster.proxy.exchanges.clear()

    def each_killed_node(self, app):
        app.add_http_server(self.cluster)
        with Conversation(app) as model:
            self.check_value(model)
            page = self.cluster.website.held_page()
            model.start_call("run_js", code=page.code)
            page.wait_for_request()
            exchange = self.cluster.proxy.exchange_with(page.url)
            protocol = exchange.headers["MCP-Protocol-Version"] or self.initialized_protocol()
            record("Protocol over HTTP", app, protocol)
            can_resume = protocol < "2026-07-28"
            if can_resume:
                exchange.wait_for_event_id()
            exchange.node.kill()
            killed_at = time.monotonic()
            reply = model.reply()
            record("Seconds from a node's death to the error", app, round(time.monotonic() - killed_at))
            self.assertIn("outcome_unknown" if can_resume else "connection", reply.text)
            self.check_value(model)
            self.assertEqual(len(page.requests), 1)

    def initialized_protocol(self):
        """Gemini CLI names its version only in `initialize`."""
        return json.loads(self.cluster.proxy.exchange_with('"initialize"').body)["params"]["protocolVersion"]

    def check_value(self, model):
        reply = model.call("run_js", code="1 + 2")
        self.assertIn("Result:\n3", reply.text)
        self.assertLess(len(reply.text), 60, reply.text)

    def test_long_task_get(self):
        """All four clients wait for the same task."""
        apps = [self.new_app(app_type) for app_type in APPS]
        for app in apps:
            app.add_http_server(self.cluster)
        models = [self.enterContext(Conversation(app)) for app in apps]
        created = models[0].call("task_create", code=f'await sleep("{LONG_WAIT_SECS}s"); "wide " + "awake"')
        task_id = re.search(r"\b[0-9a-f]{32}\b", created.text)[0]
        for model in models:
            model.start_call("task_get", task_id=task_id, wait_ms=120_000)
        for app, model in zip(apps, models, strict=True):
            with self.subTest(app.title):
                self.assertIn("wide awake", model.reply().text)
