"""The base of the tests that apply the settings from `mcp-v8 doctor`, and then use the toolchain in a command."""

import os
import subprocess

from tests.harness.testbed import TIMEOUT_SECS, ScriptedModel

from .counterpart_case import CounterpartCase

SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class ToolchainCase(CounterpartCase):
    def setUp(self):
        super().setUp()
        self.directory.chmod(0o755)
        self.model = self.enterContext(ScriptedModel())
        self.config = self.write("node.toml", "")
        self.flags = ["--allow-commands", "--projects-path", self.directory / "src", "--config", self.config]

    def terminal(self, script, *arguments):
        """Runs a script in the project, and returns its exit code and output."""
        environment = {"PATH": SYSTEM_PATH, "HOME": str(self.directory), **self.model.node_environment}
        options = {"cwd": self.directory / "src/shop", "env": environment, "text": True, "timeout": TIMEOUT_SECS}
        done = subprocess.run(["bash", "-ec", script, "bash", *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options)
        return done.returncode, done.stdout

    def prepare(self, script):
        status, output = self.terminal(script)
        self.assertEqual(status, 0, output)

    def doctor(self, activation):
        return self.terminal(f'{activation}; "$@"', os.environ["PROGRAM"], "doctor", *self.flags, "--project", "shop")

    def follow_doctor(self, activation):
        """Puts the printed keys in the configuration file, and runs `doctor` again."""
        status, output = self.doctor(activation)
        self.assertEqual(status, 1, output)
        self.assertIn("\n[commands]\n", output)
        self.config.write_text(output[output.index("\n[commands]\n") :] + '\n[agents]\nowners = ["*"]\n')
        status, output = self.doctor(activation)
        self.assertEqual(status, 0, output)

    def check_command(self, command, expected):
        """Runs a command in the workspaces of two users' agents, with a restart in between."""
        node, ana, ben = self.start_node_with_users(*self.flags, environment={**self.model.node_environment, "PATH": SYSTEM_PATH})

        def check(user):
            agent = user.stopped_agent("/api/agents", {"prompt": "Hello", "project": "shop"})
            run = user.json("/api/exec", {"language": "bash", "code": command, "session": agent["session"], "timeout_ms": 300_000})
            self.assertEqual((run["status"], run["output"]), ("completed", expected), run)

        check(ana)
        node.restart()
        check(ben)
