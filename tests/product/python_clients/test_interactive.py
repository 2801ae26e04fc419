"""Python in the REPL on a terminal, and in the web console."""

import shutil
from types import SimpleNamespace

from playwright.sync_api import expect, sync_playwright

from tests.harness.testbed import TIMEOUT_SECS, wait_until
from tests.product.console import browser
from tests.product.python import fixtures
from tests.product.terminal import terminal


class ReplTest(terminal.TerminalTest, fixtures.PythonTest):
    def test_blocks_completion_and_undo(self):
        self.program = str(fixtures.program())
        self.environment["MCP_V8_TOKEN"] = self.alice.key
        repl = self.terminal("repl", "--language=python", "--url", self.node.url, "--session", self.session)
        repl.until_prompt()
        for line in "basket = []", "for n in 1, 2:", "\tbasket.append(n)", "else:", "    basket.append(3)", "":
            self.assertEqual(repl.enter(line), "")

        wait_until("the completion", lambda: repl.enter("bask\t.po\t()") == "3")
        self.assertIn("basket.pop()", repl.enter(".undo"))
        self.assertRegex(repl.enter(".vars"), r"basket +.*\[1, 2, 3\]")
        self.assertRegex(repl.enter(".log 1"), r"LANGUAGE.*\n.* python ")
        self.assertIn("expected python or javascript", repl.enter(".language ruby"))


class ConsoleTest(browser.ConsoleTest):
    def setUp(self):
        node = fixtures.shared_node()
        self.system = SimpleNamespace(url=node.url, keys={"alice": node.alice.key})
        expect.set_options(timeout=TIMEOUT_SECS * 1000)
        chromium = shutil.which("google-chrome") or shutil.which("chromium")
        self.browser = self.enterContext(sync_playwright()).chromium.launch(executable_path=chromium, args=["--disable-gpu"])
        self.addCleanup(self.browser.close)

    def test_playground_and_notebook(self):
        page = self.open("alice", "playground")
        page.get_by_role("button", name="Group rows with pandas").click()
        expect(page.get_by_role("row").filter(has_text="North")).to_contain_text("1650")
        page.reload()
        expect(page.get_by_label("Language")).to_have_value("python")

        self.go("sessions")
        self.click("New session")
        page.get_by_role("dialog").get_by_label("Language").select_option("python")
        self.confirm("Create")
        editor = page.get_by_label("Code", exact=True)
        self.run_code(
            "import pandas as pd  # tables\nsales = pd.DataFrame({'units': [3, 7 // 2, 5]})\n"
            "def ratio(a, b):\n    return a / b\nsales.plot(figsize=(4, 2))"
        )
        expect(page.locator(".cells img.picture")).to_be_visible()
        expect(page.locator(".cells .token-comment")).to_have_text("# tables")
        variables = page.get_by_role("region", name="Variables")
        expect(variables).to_contain_text("sales DataFrame")
        self.sees("Loaded Python and its packages")
        expect(variables).to_contain_text("Modules and functions (2)")
        expect(page.get_by_label("Next run").get_by_role("status")).to_contain_text("completed", ignore_case=True)
        editor.fill("for n in 1, 0:")
        editor.press("Enter")
        page.keyboard.insert_text("print(1 / n)")
        editor.press("Control+Enter")
        expect(page.locator(".cells").get_by_text("most recent call last")).to_be_visible()
        expect(page.locator(".cells .failed-line")).to_have_text("print(1 / n)")
        # The panel is dimmed while it loads the variables of the new run.
        expect(variables.locator(".variable-name").get_by_text("n", exact=True)).to_be_visible()
        expect(page.locator(".inspected[aria-busy]")).to_have_count(0)
        self.check_accessibility()

        # Another tab takes the language from the history.
        other = self.open("alice", page.url.partition("#/")[2])
        expect(other.get_by_label("Language")).to_have_value("python")
