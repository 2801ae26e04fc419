"""Approval forms and heartbeats, behind a round-robin proxy."""

import unittest

from ..configured_nodes import BalancedCluster
from ..tool_results import text_of
from .sdk_client import APPROVE, SDK_1, SDK_2, SDK_2_MODERN, Sdk, SdkClient, call, remote, through_proxy

PROTOCOLS = ("2024-11-05", "2025-03-26", "2025-06-18", "2025-11-25", "2026-07-28")
DENY = {"action": "accept", "content": {"approve": False, "reason": "too expensive"}}


class Waits(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(BalancedCluster(has_approvals=True))
        cls.website = cls.cluster.website
        cls.server = through_proxy(cls.cluster)

    def test_forms_in_each_protocol_version(self):
        for sdk in SDK_1, *(Sdk(2, protocol) for protocol in PROTOCOLS):
            pages = approved, denied = self.website.page("approved"), self.website.page("approved")
            calls = [call("run_js", code=page.code) for page in pages]
            with self.subTest(sdk), SdkClient(sdk, self.server, *calls, answers=[APPROVE, DENY]) as client:
                approval, denial = client.results()
                self.assertIn(approved.text, text_of(approval))
                self.assertRegex(text_of(denial), "NotAllowedError.*too expensive")
                self.assertEqual([len(page.requests) for page in pages], [1, 0])
                for page, form in zip(pages, client.events("form"), strict=True):
                    self.assertIn(page.url, form["message"])
                self.check_routing(sdk, denied)

    def check_routing(self, sdk, denied):
        proxy = self.cluster.proxy
        request, answer = proxy.exchange_with(denied.url), proxy.exchange_with("too expensive")
        proxy.exchanges.clear()
        self.assertEqual(request.headers["MCP-Protocol-Version"], sdk.protocol)
        self.assertIsNot(answer.node, request.node)

    def test_approval_stays_open_without_an_answer(self):
        for case, answers in {"no support for forms": [], "a dismissed form": [{"action": "cancel"}]}.items():
            page = self.website.page("approved")
            with self.subTest(case), SdkClient(SDK_1, self.server, call("run_js", code=page.code), answers=answers) as client:
                [result] = client.results()
                self.assertIn("task_get", text_of(result))
                self.assertEqual(len(client.events("form")), len(answers))
                self.assertEqual(page.requests, [])

    def test_heartbeats(self):
        """A run, task_get and an open form each get progress. They wait together, because a heartbeat takes 10 s."""
        held, approved = self.website.held_page(), self.website.page("approved")
        task_get = call("task_get", task_id=self.create_task(held.code), wait_ms=100_000)
        clients = {
            SdkClient(SDK_2, self.server, call("run_js", code=held.code, timeout_ms=100_000)): held,
            SdkClient(SDK_1, self.server, task_get): held,
            SdkClient(SDK_2_MODERN, self.server, task_get): held,
            SdkClient(SDK_1, self.server, call("run_js", code=approved.code), answers=[APPROVE], answers_after_progress=True): approved,
        }
        for client in clients:
            self.enterContext(client)
        for client in clients:
            client.wait_for_progress()
        held.release()
        for client, page in clients.items():
            [result] = client.results()
            self.assertIn(page.text, text_of(result))

    def create_task(self, code):
        server = remote(f"{self.cluster.proxy.url}/mcp?replies=structured", self.cluster.key)
        with SdkClient(SDK_1, server, call("task_create", code=code, timeout_ms=100_000)) as client:
            [result] = client.results()
            return result["structuredContent"]["task_id"]
