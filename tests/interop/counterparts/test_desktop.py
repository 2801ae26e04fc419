"""The console in Firefox, and the completions of docs/cli.md in three shells."""

import json
import os
from pathlib import Path

from marionette_driver import By
from marionette_driver.keys import Keys
from marionette_driver.marionette import Marionette

from tests.harness.testbed import TIMEOUT_SECS

from .counterpart_case import CounterpartCase, Server

DISABLED_PREFERENCES = (
    "app.normandy.enabled",
    "datareporting.healthreport.uploadEnabled",
    "datareporting.policy.dataSubmissionEnabled",
    "network.captive-portal-service.enabled",
    "network.connectivity-service.enabled",
    "toolkit.telemetry.enabled",
)


class DesktopTests(CounterpartCase):
    def test_firefox_runs_a_notebook_across_a_restart(self):
        node, *users = self.start_node_with_users()
        preferences = "".join(f"user_pref({json.dumps(name)}, false);\n" for name in DISABLED_PREFERENCES)
        profile = self.write("profile/user.js", preferences + 'user_pref("network.dns.forceResolve", "127.0.0.1");').parent
        firefox = self.enterContext(Server(2828, "firefox-esr", "--headless", "--marionette", "--profile", profile))
        browser = Marionette(port=firefox.port)
        browser.start_session()
        self.addCleanup(browser.delete_session)
        browser.timeout.implicit = TIMEOUT_SECS

        def wait_for(text):
            firefox.wait_until(text, lambda: text in browser.find_element(By.TAG_NAME, "body").text, interval_secs=0.5)

        for number, user in enumerate(users):
            user.result(f"var name = 'user{number}'", session="demo")
            browser.switch_to_window(browser.open(type="tab", focus=True)["handle"])
            browser.navigate(f"{node.url}/ui/#/sessions/demo")
            browser.find_element(By.CSS_SELECTOR, "input[type=password]").send_keys(user.token, Keys.ENTER)
            browser.find_element(By.TAG_NAME, "textarea").send_keys("name.toUpperCase()", Keys.CONTROL, Keys.ENTER)
            wait_for(f"USER{number}")
            node.restart()
            user.result("name + ' is back'", session="demo")
            wait_for(f"user{number} is back")

    def test_shells_complete_a_subcommand(self):
        zsh = """
            zmodload zsh/zpty
            zpty shell zsh -fi
            zpty -w shell 'autoload compinit; compinit -u; source <(mcp-v8 completions zsh)'
            zpty -w shell $'mcp-v8 session ren\\t\\C-aprint -l \\C-e >completed; exit'
            zpty -r shell >/dev/null
            cat completed
        """
        bash = """
            source <(mcp-v8 completions bash)
            COMP_WORDS=(mcp-v8 session ren) COMP_CWORD=2
            $(complete -p mcp-v8 | grep -oP '(?<=-F )\\S+') mcp-v8 ren session
            echo "${COMPREPLY[@]}"
        """
        fish = "mcp-v8 completions fish | source; complete --do-complete 'mcp-v8 session ren'"
        (self.directory / "mcp-v8").symlink_to(Path(os.environ["PROGRAM"]))
        for shell, script in ("bash", bash), ("zsh", zsh), ("fish", fish):
            with self.subTest(shell):
                self.assertIn("rename", self.output_of(shell, "-c", script, PATH=f"{self.directory}:{os.defpath}", TERM="xterm").split())
