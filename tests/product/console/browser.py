"""The base class of the console's tests. All tests share one cluster and one browser."""

import contextlib
import re
import shutil
import unittest
from collections.abc import Iterator
from pathlib import Path

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, expect, sync_playwright

from .deployment import MARKUP, TIMEOUT_SECS, Deployment

PNG_1_BY_1 = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNkYPhfDwAChwGA60e6kgAAAABJRU5ErkJggg=="
TAB_PRESSES_MAX = 40
PHONE = {"width": 390, "height": 844}


@contextlib.contextmanager
def shared_fixtures(program: Path) -> Iterator[None]:
    """Runs the cluster and the browser."""
    # Ubuntu packages Chromium only as a snap, which cannot save downloads in /tmp.
    chromium = shutil.which("google-chrome") or shutil.which("chromium")
    assert chromium, "install the Debian package chromium, or Google Chrome"
    expect.set_options(timeout=TIMEOUT_SECS * 1000)
    with Deployment(program) as system, sync_playwright() as playwright:
        system.start()
        ConsoleTest.system = system
        ConsoleTest.browser = playwright.chromium.launch(executable_path=chromium, args=["--disable-gpu"])
        with contextlib.closing(ConsoleTest.browser):
            yield


class ConsoleTest(unittest.TestCase):
    system: Deployment
    browser: Browser

    def setUp(self):
        self.system.bodies.clear()

    def new_page(self, url, other_urls=(), **options):
        """Creates a page for the server at `url`. The test fails on any script error, dialog or foreign request."""
        context = self.browser.new_context(**options)
        self.addCleanup(context.close)
        context.set_default_timeout(TIMEOUT_SECS * 1000)
        self.page = page = context.new_page()
        faults = []
        self.addCleanup(lambda: self.assertEqual(faults, []))
        page.on("pageerror", lambda error: faults.append(str(error)))
        page.on("dialog", lambda dialog: (faults.append(f"dialog {dialog.message}"), dialog.dismiss()))
        page.on("console", lambda message: re.search("Content Security|Trusted", message.text) and faults.append(message.text))

        def check_url(request):
            if not request.url.startswith((url, "data:", *other_urls)) or any(key in request.url for key in self.system.keys.values()):
                faults.append(f"request to {request.url}")

        page.on("request", check_url)
        return page

    def open(self, user, view, url=None, **options):
        """Signs in as `user` at a view's address, by default through the load balancer."""
        page = self.new_page(url or self.system.url, **options)
        page.goto(f"{url or self.system.url}/#/{view}")
        expect(page.get_by_label("API key or token")).to_be_focused()
        page.keyboard.insert_text(self.system.keys[user])
        page.keyboard.press("Enter")
        expect(page.get_by_role("navigation", name="Sections")).to_be_visible()
        return page

    def go(self, view):
        self.page.goto(f"{self.system.url}/ui/#/{view}")

    def click(self, name, within=None):
        (within or self.page).get_by_role("button", name=name, exact=True).click()

    def slow_double_click(self, name, between, successor):
        """The second click hits the button `successor` after the first one's action, and must send no request."""
        self.click(name)
        between()
        self.page.get_by_role("button", name=successor, exact=True).hover()
        self.page.evaluate("""() => {
            const send = fetch;
            globalThis.writes = 0;
            globalThis.fetch = (url, options) => { writes += options.method !== "GET"; return send(url, options); };
        }""")
        self.page.mouse.down(click_count=2)
        self.page.mouse.up(click_count=2)
        self.assertEqual(self.page.evaluate("writes"), 0)

    def confirm(self, name):
        self.click(name, self.page.get_by_role("dialog"))
        expect(self.page.get_by_role("dialog")).to_have_count(0)

    def tab_to(self, target, key="Tab"):
        element = target.element_handle()
        for _ in range(TAB_PRESSES_MAX):
            if element.evaluate("it => it.matches(':focus-visible')"):
                return
            self.page.keyboard.press(key)
        self.fail(f"{key} does not reach {target}")

    def press(self, role, name, key="Tab"):
        self.tab_to(self.page.get_by_role(role, name=name).first, key)
        self.page.keyboard.press("Enter")

    def sees(self, text):
        expect(self.page.locator("main")).to_contain_text(text)

    def sees_as_text(self, selector):
        expect(self.page.locator(selector).filter(has_text=MARKUP).first).to_be_visible()
        expect(self.page.locator("img[src=x]")).to_have_count(0)

    def check_accessibility(self):
        violations = Axe().run(self.page).response["violations"]
        serious = [it for it in violations if it["impact"] in ("serious", "critical")]
        self.assertEqual([(it["id"], [node["html"] for node in it["nodes"]]) for it in serious], [], self.page.url)
        self.assertLessEqual(self.page.evaluate("document.documentElement.scrollWidth - innerWidth"), 0, "the page scrolls sideways")

    def run_code(self, code):
        self.page.get_by_label("Code", exact=True).fill(code)
        self.page.keyboard.press("Control+Enter")

    def create_task(self, code):
        return self.system.api("alice", "POST /api/tasks", {"code": code})["task_id"]

    def result_of(self, task):
        return self.system.api("alice", f"GET /api/tasks/{task}?wait=50")["report"]["result"]
