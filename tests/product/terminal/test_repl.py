"""`mcp-v8 repl`."""

import json

from .terminal import Terminal, TerminalTest

UP = "\x1b[A"


class ReplTest(TerminalTest):
    def check_interrupt(self, repl: Terminal) -> None:
        repl.enter("let safe = 'before'")
        repl.submit("safe = 'after'; console.log('looping'); for (;;);")
        repl.expect_exact("looping")
        repl.sendintr()
        self.assertIn("cancelled", repl.until_prompt())
        self.assertEqual(repl.enter("safe"), "'before'")

    def test_local(self) -> None:
        history = self.directory / ".local/state/mcp-v8/repl_history"
        history.parent.mkdir(parents=True, exist_ok=True)
        history.write_text("6 * 7\n")
        repl = self.terminal("repl")
        repl.until_prompt()
        self.assertEqual(repl.enter(UP), "42")
        for line in "const basket = {", "apples: 1 +", "2,":
            self.assertEqual(repl.enter(line), "")
            repl.expect_exact("   ... ")
        repl.enter("get broken() { this.apples = 0 } }")
        self.assertEqual(repl.enter("bask\t.app\t + Math.flo\t(1.5)"), "4")
        self.assertEqual(repl.enter("// basket.broken.\t"), "undefined")
        self.assertEqual(repl.enter("++basket.apples"), "4")
        self.assertEqual(repl.enter(".un\t"), "Undid run 5: ++basket.apples")
        self.assertIn("Forked to copy", repl.enter(".fork copy"))
        self.assertEqual(repl.enter("basket.apples *= 10"), "30")
        self.assertIn("exists", repl.enter(".fork local"))
        self.assertIn("(4 runs)", repl.enter(".session local"))
        self.assertEqual(repl.enter("basket.apples"), "3")
        self.assertRegex(repl.enter(".log 1"), r"^RUN +HEAP +TIME +CODE +RESULT\n5 .* basket.apples +3$")
        self.assertRegex(repl.enter(".vars"), r"basket +\{ apples: 3")
        for wrong, message in (".undo 99", "only 5 runs"), (".undo x", "expected a number"), (".what", ".help"):
            self.assertIn(message, repl.enter(wrong))
        self.assertIn(" 1 | basket.pears.length\n   |              ^", repl.enter("basket.pears.length"))
        self.check_interrupt(repl)

        repl.enter("unfinished(")
        repl.send("\x03")
        repl.until_prompt()
        repl.send("'first'\r 'private'\r")
        self.assertRegex(repl.until_prompt(), r"\n'first'$")
        self.assertRegex(repl.until_prompt(), r"\n'private'$")
        repl.sendeof()
        repl.finish()
        self.assertTrue(history.read_text().endswith("'first'\n"))
        self.assertIn(r"const basket = {\napples", history.read_text())
        self.assertEqual(list(self.directory.glob("mcp-v8-*")), [])

    def test_last_result(self) -> None:
        inputs = ["new Map([[1, 20n]])", "const one: number = 1", "missing", "await _.get(one)", "_ + 1n", ".undo", "_ // kept", ".vars"]
        done = self.piped("repl", "--json", stdin="\n".join([*inputs, "var _ = 5", "6", "_"]), code=1)
        replies = [json.loads(line) for line in done.stdout.splitlines()]
        self.assertEqual([replies[index]["result_text"] for index in (3, 4, 6, 10)], ["20n", "21n", "20n", "5"])
        self.assertEqual([variable["name"] for variable in replies[7]["variables"]], ["one"])

    def test_continues_after_its_node_is_killed(self) -> None:
        nodes = self.start_cluster()
        for node in nodes:
            self.addCleanup(node.kill)
        urls = ",".join(node.url for node in nodes)
        arguments = ["repl", "--session", "story", "--url"]
        repl = self.terminal(*arguments, urls)
        self.assertIn(nodes[0].url, repl.until_prompt())
        repl.enter("const numbers = (function* () { for (let n = 1; ; n++) yield n })()")
        self.assertEqual(repl.enter("numbers.next().value"), "1")

        nodes[0].kill()
        self.assertRegex(repl.enter("numbers.next().value"), rf"retrying on {nodes[1].url}\n2$")

        # A run that is lost with its node may have had side effects, so it must not run again.
        nodes[0].restart()
        current = next(node for node in nodes if f"{node.url}." in repl.enter(".session"))
        repl.submit("numbers.next(); console.log('waiting'); await sleep('4m')")
        repl.expect_exact("waiting")
        current.kill()
        self.assertIn("not repeated", repl.until_prompt())
        self.assertEqual(repl.enter("numbers.next().value").splitlines()[-1], "3")
        self.check_interrupt(repl)
        repl.close()

        # The first URL is dead, and the input ends in the middle of a statement.
        done = self.piped(*arguments, f"{current.url},{urls}", "--json", stdin="numbers.next(\n).value\n.undo\nf(", code=1)
        run, undo, unfinished = map(json.loads, done.stdout.splitlines())
        self.assertEqual((run["result"], undo["commits"], unfinished["error"]["code"]), (4, 6, "syntax_error"))
