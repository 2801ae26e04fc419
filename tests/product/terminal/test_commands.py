"""Streams, tables, id prefixes, JSON and completions."""

import http.client
import json
import re
import subprocess
from contextlib import closing
from typing import Any

import pexpect

from tests.harness.testbed import ScriptedModel, wait_until

from .terminal import COLUMNS, TIMEOUT_SECS, TerminalTest, gate

LATER = {"code": "1", "delay_ms": 3_600_000}


class CommandTest(TerminalTest):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.environment |= cls.enterClassContext(ScriptedModel()).node_environment
        cls.node = cls.start_node("--auth", "keys", "--audit-log", "audit.log", "--tasks-per-sec-max", "10000")
        cls.environment |= {"MCP_V8_URL": cls.node.url, "MCP_V8_DIRECTORY_PATH": str(cls.node.data)}
        roles = {"root": "admin", "ana": "user", "ben": "user"}
        cls.keys = {name: cls.json_of("key", "create", name, "--role", role)["key"] for name, role in roles.items()}
        cls.environment["MCP_V8_TOKEN"] = cls.keys["root"]

    @classmethod
    def json_of(cls, *arguments: str) -> Any:
        return json.loads(cls.piped(*arguments, "--json").stdout)

    def api(self, user: str, method: str, path: str, body: object = None) -> Any:
        headers = {"Authorization": f"Bearer {self.keys[user]}", "Content-Type": "application/json"}
        with closing(http.client.HTTPConnection(self.node.address, timeout=TIMEOUT_SECS)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            return json.load(connection.getresponse())

    def test_remote_run_streams(self) -> None:
        code = f"console.warn('early'); {gate('run')} console.log('late'); 7"
        arguments = ["exec", "--session", "stream", "--idempotency-key", "once", code]
        run = self.terminal(*arguments)
        run.expect_exact("[WARN] early")
        (self.gates / "run").touch()
        self.assertEqual(run.finish(), "late\n7")
        self.assertEqual(self.piped(*arguments).stdout, "[WARN] early\nlate\n7\n")
        flood = self.piped("exec", "--output-bytes", "2000", "for (let n = 0; n < 5000; n++) console.log(n)")
        self.assertLess(len(flood.stdout), 2100)

    def test_only_terminals_get_escaped_text(self) -> None:
        text = "\x1b]0;x\x07\x9b\nforged"
        literal = json.dumps(text)
        failing = f"console.log({literal}); throw new Error({literal})"
        task = self.api("root", "POST", "/api/tasks", {"code": failing})["task_id"]
        self.api("root", "GET", f"/api/tasks/{task}?wait=50")
        self.piped("tag", "put", "escapes", json.dumps(text, ensure_ascii=False))
        self.piped("exec", "--session", "escapes", f"globalThis[{literal}] = 1; require('fs').writeFileSync('f', {literal})")
        for arguments, code in [
            (["task", "show", task], 0),
            (["task", "log", task], 0),
            (["session", "diff", "escapes"], 0),
            (["tag", "get", "escapes"], 0),
            (["exec", failing], 1),
        ]:
            with self.subTest(arguments):
                shown = self.terminal(*arguments).read()
                self.assertIn(r"\u001b]0;x\u0007\u009b", shown)
                self.assertNotRegex(shown, "[\x1b\x07\x9b]")
                if arguments[1] in ("show", "diff"):
                    self.assertNotIn("\nforged", shown)
                self.assertIn("\x9b" if arguments[0] == "tag" else text, self.piped(*arguments, code=code).stdout)
        self.assertEqual(json.loads(self.terminal("tag", "get", "escapes", "--json").finish())["value"], text)
        self.assertEqual(self.terminal("session", "cp", "escapes:f", "-").read(), text.replace("\n", "\r\n"))

    def test_caret_in_an_imported_file(self) -> None:
        (self.directory / "app").mkdir()
        (self.directory / "app/main.ts").write_text("import { size } from './size.ts';\nsize(null);\n")
        (self.directory / "app/size.ts").write_text("export const size =\n  (list: any) => list.length;\n")
        self.assertIn(f" 2 |   (list: any) => list.length;\n   | {' ' * 22}^\n", self.piped("exec", "app/main.ts", code=1).stderr)
        (self.directory / "app/size.ts").write_text("export let size = ;\n")
        self.assertIn(f" 1 | export let size = ;\n   | {' ' * 18}^\n", self.piped("exec", "app/main.ts", code=1).stderr)

    def test_task_log_follows_through_a_kill(self) -> None:
        task = self.json_of("task", "create", "console.log('before'); console.log(await signal('go'))")["task_id"][:8]
        log = self.terminal("task", "log", "--follow", task)
        log.expect_exact("before")
        wait_until("the task to park", lambda: self.api("root", "GET", f"/api/tasks/{task}").get("waiting", {}).get("parked"))
        self.assertRegex(self.terminal("task", "list", "--limit", "1").finish(), rf"\n{task} +waiting ")
        self.assertRegex(self.piped("task", "list", "--limit", "1").stdout, rf"^{task}\w{{24}}  running ")
        self.node.kill()
        log.expect_exact("reconnecting")
        self.node.restart()
        self.piped("task", "signal", task, "go", '"after"')
        self.assertEqual(log.finish(), "after")
        self.assertEqual(self.json_of("task", "log", task), {"output": "before\nafter\n"})
        self.assertEqual(self.json_of("task", "delete", task), {"deleted": task})

    def test_tables_fit_the_terminal(self) -> None:
        name = "long-" * 20
        self.piped("exec", "--session", name, "console.log('\\x1b]0;title\\x07'); 'wide '.repeat(99)")
        self.piped("tag", "put", name, json.dumps(name))
        for command in "session list", f"session log {name}", "tag list", "template list", "key list", "admin status", "admin members":
            with self.subTest(command):
                text = self.terminal(*command.split()).finish()
                text = text[re.search(r"(?m)^[A-Z]+  +[A-Z]+", text).start() :]
                # A sentence may follow a table and wrap, such as the forecast for a disk that other programs are filling.
                for table in re.findall(r"(?m)^[A-Z]+  +[A-Z]+.*(?:\n.*\S.*)*", text):
                    self.assertLessEqual(max(map(len, table.splitlines())), COLUMNS, table)
                self.assertNotIn("\x1b", text)
                self.assertIsInstance(self.json_of(*command.split()), dict)
        self.assertIn("LAST USED", self.terminal("session", "list", name).finish())
        self.assertRegex(self.piped("session", "list", name).stdout, rf'^"{name}"  1 run  \w{{64}}  on single\n$')

    def test_prefix_is_unique_among_visible_tasks(self) -> None:
        # Ids are random, so two owners share a prefix after about 450 tasks.
        ids: dict[str, list[tuple[str, str]]] = {}
        for owner in ["ana", "ben"] * 2000:
            task = self.api(owner, "POST", "/api/tasks", LATER)["task_id"]
            pair = ids.setdefault(task[:4], [])
            pair.append((owner, task))
            if sorted(name for name, _ in pair) == ["ana", "ben"]:
                break
        for owner, task in pair:
            self.assertEqual(self.api(owner, "GET", f"/api/tasks/{task[:4]}")["task_id"], task)
        self.assertIn("more than one task id", self.piped("task", "cancel", task[:4], code=3).stderr)
        self.assertEqual(self.api(pair[0][0], "GET", f"/api/tasks/{task[:31]}")["code"], "task_not_found")
        self.assertEqual(self.api(owner, "GET", f"/api/tasks/{task[:3]}")["code"], "task_not_found")
        self.assertEqual(self.json_of("task", "cancel", task[:12])["status"], "cancelled")
        wait_until("the audit entry", lambda: re.search(f"cancelTask.*{task}", (self.node.directory / "audit.log").read_text()))

    def test_prefixes_of_schedules_and_agents(self) -> None:
        schedule = self.api("root", "POST", "/api/tasks", {"code": "1", "cron": "0 0 29 2 *"})["task_id"]
        run = self.api("root", "POST", f"/api/tasks/{schedule[:8]}/trigger")["task_id"]
        for task in schedule, run:
            self.assertEqual(self.api("root", "GET", f"/api/tasks/{task[:8]}{task[32:]}")["task_id"], task)
        agent = self.api("root", "POST", "/api/agents", {"prompt": "Hello"})["agent_id"]
        self.assertEqual(self.api("ana", "GET", f"/api/agents/{agent[:8]}")["code"], "agent_not_found")
        self.assertRegex(self.terminal("agent", "list").finish(), rf"\n{agent[:8]} .* Hello")
        self.assertEqual(self.json_of("agent", "cancel", agent[:8])["agent_id"], agent)

    def test_every_route_expands_prefixes(self) -> None:
        paths = self.api("root", "GET", "/api/openapi.json")["paths"]
        routes = [(method, path) for path in paths if re.match(r"/api/(tasks|agents)/\{", path) for method in paths[path]]
        self.assertGreater(len(routes), 20)
        for method, path in routes:
            with self.subTest(f"{method} {path}"):
                self.assertIn("id starts with", self.api("root", method.upper(), re.sub(r"\{\w+\}", "0" * 16, path))["detail"])

    def test_slow_upload_shows_progress(self) -> None:
        copy = self.terminal("session", "cp", "-", "files:typed.txt")
        wait_until("progress", lambda: copy.sendline("text") and copy.expect([pexpect.TIMEOUT, r"Uploading \d+"], timeout=0.1))
        copy.sendeof()
        copy.finish()
        self.assertRegex(self.piped("session", "cp", "files:typed.txt", "-", "--json").stdout, r"^(text\n)+$")

    def test_copy_takes_paths_literally(self) -> None:
        (self.directory / "a").write_text("contents")
        self.piped("session", "create", "persistent", "--persist-tmp")
        for destination, path in [
            ("files:/tmp/one/", "files:/tmp/one/a"),
            ("files:tmp/four/", "files:/workspace/tmp/four/a"),
            ("files:/tmp/", "files:/tmp/a"),
            ("files:/workspace/two", "files:two"),
            ("files:/tmp/three", "files:/tmp/three"),
            ("persistent:/tmp/", "persistent:/tmp/a"),
        ]:
            self.assertEqual(self.json_of("session", "cp", "a", destination)["to"], destination)
            self.assertEqual(self.piped("session", "cp", path, "-").stdout, "contents")
        for outside in "files:/", "files:/etc/":
            self.assertIn("/workspace", self.piped("session", "cp", "a", outside, code=3).stderr)

    def test_admin_explains_the_http_port(self) -> None:
        error = self.piped("admin", "status", "--endpoints", self.node.address, code=3).stderr
        self.assertIn("not its HTTP port", error)
        self.assertTrue(self.json_of("health", "--url", self.node.url)["ready"])

    def test_bash_completes_a_flag(self) -> None:
        script = self.piped("completions", "bash").stdout
        function = re.search(r"complete -F (\S+)", script)[1]
        script += f'COMP_WORDS=(mcp-v8 task log --fo); COMP_CWORD=3; {function} mcp-v8 --fo log; echo "${{COMPREPLY[@]}}"'
        self.assertEqual(subprocess.check_output(["bash"], input=script, text=True), "--follow\n")
