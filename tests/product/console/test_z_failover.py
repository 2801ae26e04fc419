"""The loss of a node. The file name puts these tests last, because the cluster then has one node fewer."""

import re

from playwright.sync_api import expect

from .browser import ConsoleTest


class FailoverTest(ConsoleTest):
    def test_node_is_killed_in_mid_stream(self) -> None:
        ask = "signal('go', { question: 'Go?', schema: { const: 'Go' } })"
        task = self.create_task(f"console.log('before'); await {ask}; console.log('after')")
        direct = self.open("root", "cluster", url=self.system.node_urls[0], other_urls=self.system.node_urls[2:])
        self.sees("seen from n1")
        page = self.open("root", "cluster")
        self.sees("seen from n1")
        self.check_accessibility()
        self.go(f"tasks/{task}")
        expect(page.get_by_role("log")).to_have_text("before")
        expect(page.get_by_role("button", name="Go", exact=True)).to_be_visible()
        # The banner can be gone again before an assertion would see it.
        record = "it => new MutationObserver(() => (it.dataset.seen ||= it.textContent)).observe(it, { childList: true })"
        page.locator(".banner").evaluate(record)
        self.system.cluster.node("n1").kill()
        expect(page.locator(".banner")).to_have_attribute("data-seen", re.compile("Reconnecting"))
        self.click("Go")
        expect(page.locator(".page-header .badge")).to_have_text("Succeeded")
        expect(page.get_by_role("log").locator(".line")).to_have_text(["before", "after"])
        expect(page.locator(".banner")).to_be_empty()
        self.go("cluster")
        self.sees("No answer from n1")
        expect(page.get_by_role("row").filter(has_text="n1").first).to_contain_text("Unreachable")

        # Without a load balancer, the page cannot recover by itself.
        self.page = direct
        expect(direct.locator(".banner")).to_contain_text(re.compile(r"stale since \d\d:\d\d:\d\d"))
        expect(direct.locator("main")).to_have_css("filter", "grayscale(1)")
        expect(page.locator("main")).to_have_css("filter", "none")
        expect(direct.locator(".banner a")).to_have_text(["n2", "n3"])
        self.check_accessibility()
        direct.get_by_role("link", name="n3").click()
        direct.get_by_label("API key or token").fill(self.system.keys["root"])
        self.click("Sign in")
        self.sees("seen from n3")
