"""After a call's stream breaks, the SDKs ask another node for the result with Last-Event-ID."""

import unittest

from tests.harness.testbed import wait_until

from ..configured_nodes import BalancedCluster
from ..tool_results import text_of
from .sdk_client import SDK_1, SDK_2, Sdk, SdkClient, call, through_proxy


class BrokenStreams(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(BalancedCluster())

    def open_call(self, sdk):
        """Starts a client whose first call waits for a page. Returns the client, the page and the call's exchange."""
        self.cluster.start()
        self.cluster.proxy.exchanges.clear()
        page = self.cluster.website.held_page()
        calls = call("run_js", code=page.code), call("run_js", code="1 + 2")
        client = self.enterContext(SdkClient(sdk, through_proxy(self.cluster), *calls))
        page.wait_for_request()
        exchange = self.cluster.proxy.exchange_with(page.url)
        exchange.wait_for_event_id()
        return client, page, exchange

    def resumptions(self):
        return [exchange for exchange in self.cluster.proxy.exchanges if "Last-Event-ID" in exchange.headers]

    def test_cut_connection_gives_the_result(self):
        for sdk in SDK_1, Sdk(2, "2025-06-18"):
            with self.subTest(sdk):
                client, page, exchange = self.open_call(sdk)
                exchange.cut()
                resumption, *_ = wait_until("a request with Last-Event-ID", self.resumptions)
                page.release()
                resumed, following = client.results()
                self.assertIsNot(resumption.node, exchange.node)
                self.assertIn(page.text, text_of(resumed))
                self.assertNotIn("structuredContent", resumed)
                self.assertEqual(len(page.requests), 1)
                self.assertEqual(text_of(following), "Result:\n3")

    def test_killed_node_gives_outcome_unknown(self):
        for sdk in SDK_1, SDK_2:
            with self.subTest(sdk):
                client, page, exchange = self.open_call(sdk)
                exchange.node.kill()
                lost, following = client.results()
                self.assertTrue(lost["isError"])
                self.assertRegex(text_of(lost), "^outcome_unknown")
                self.assertNotIn("structuredContent", lost)
                self.assertEqual(len(page.requests), 1)
                self.assertEqual(text_of(following), "Result:\n3")
