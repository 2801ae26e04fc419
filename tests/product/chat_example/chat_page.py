"""The base class of the tests, with a user's actions. All tests share one application and one browser."""

import contextlib
import os
import shutil
import unittest
from collections.abc import Iterator
from pathlib import Path

from playwright.sync_api import Browser, Locator, expect, sync_playwright

from .application import Application

TIMEOUT_MS = 45_000


@contextlib.contextmanager
def shared_fixtures(program: Path) -> Iterator[None]:
    chromium = shutil.which("google-chrome") or shutil.which("chromium")
    assert chromium, "install the Debian package chromium, or Google Chrome"
    expect.set_options(timeout=TIMEOUT_MS)
    with Application(program) as ChatTest.app, sync_playwright() as playwright:
        ChatTest.browser = playwright.chromium.launch(executable_path=chromium, args=["--disable-gpu"])
        with contextlib.closing(ChatTest.browser):
            yield


class ChatTest(unittest.TestCase):
    app: Application
    browser: Browser

    def setUp(self) -> None:
        self.page = self.browser.new_page(base_url=self.app.url, viewport={"width": 900, "height": 900})
        self.addCleanup(self.page.close)
        self.page.set_default_timeout(TIMEOUT_MS)
        faults: list[str] = []
        self.page.on("pageerror", lambda error: faults.append(str(error)))
        self.addCleanup(self.assertEqual, faults, [])
        self.main = self.page.get_by_role("main")
        self.reply = self.page.locator(".assistant").last
        self.alert = self.page.get_by_role("alert")
        for first in self.page.request.get("/api/messages").json()[:1]:
            expect(self.page.request.post(f"/api/messages/{first['id']}/rewind", data={})).to_be_ok()
        self.app.ledger.unlink(missing_ok=True)
        self.page.goto("/")
        expect(self.main).to_contain_text("Attach a CSV")

    def button(self, name: str) -> Locator:
        return self.page.get_by_role("button", name=name, exact=True)

    def click(self, name: str, index: int = 0) -> None:
        """Clicks a button, and waits until the page shows the stored outcome."""
        with self.page.expect_response("**/api/messages"):
            self.button(name).nth(index).click()
        expect(self.main).to_have_attribute("aria-busy", "false")

    def send(self, text: str) -> None:
        self.page.get_by_label("Message", exact=True).fill(text)
        self.click("Send")

    def upload(self, text: str | None = None, name: str = "invoices.csv") -> None:
        contents = (self.app.example / name).read_bytes() if text is None else text.encode()
        self.page.get_by_label("CSV file").set_input_files({"name": name, "mimeType": "text/csv", "buffer": contents})
        self.click("Chart the totals")

    def request_payment(self) -> None:
        self.click("Pay the largest supplier")
        expect(self.button("Approve")).to_be_enabled()

    def export(self) -> str:
        self.click("Export what is unpaid")
        with self.page.expect_download() as download:
            self.reply.get_by_role("link").click()
        self.assertEqual(download.value.suggested_filename, "unpaid.csv")
        return download.value.path().read_text()

    def screenshot(self, name: str) -> None:
        if directory := os.environ.get("SCREENSHOTS"):
            self.page.screenshot(path=Path(directory, f"{name}.png"))
