"""A project with Git LFS, whose filter docs/git.md says is not copied into an agent's workspace."""

import json
import os
import subprocess

from tests.harness.conda_fixtures import conda_program
from tests.harness.testbed import TIMEOUT_SECS, ScriptedModel

from .counterpart_case import CounterpartCase

GIT_LFS = conda_program("git-lfs")
COMMANDS = {
    "Edit the notes": "cat prices.bin >>notes.txt; git status --short >>notes.txt; git commit -am Edit",
    "Edit the prices": "echo edited >>prices.bin",
}
SCRIPTS = {prompt: [{"calls": [{"name": "bash", "input": {"command": command}}]}] for prompt, command in COMMANDS.items()}


class GitLfsTests(CounterpartCase):
    def terminal(self, script, token="", status=0):
        """Runs a script in the project, checks its exit code, and returns its output."""
        path = f"{GIT_LFS.parent}:{self.directory}/bin:{os.environ['PATH']}"
        environment = {"PATH": path, "HOME": str(self.directory), "MCP_V8_TOKEN": token}
        options = {"cwd": self.directory / "projects/shop", "env": environment, "text": True, "timeout": TIMEOUT_SECS}
        done = subprocess.run(["bash", "-ec", script], capture_output=True, **options)
        self.assertEqual(done.returncode, status, done)
        return done.stderr if status else done.stdout

    def test_only_a_plain_apply_delivers_a_change_of_an_lfs_file(self):
        (self.directory / "bin").mkdir()
        (self.directory / "bin/mcp-v8").symlink_to(os.environ["PROGRAM"])
        self.write("projects/shop/notes.txt", "")
        self.write("projects/shop/prices.bin", "prices\n")
        self.terminal("git config --global user.name test; git config --global user.email test@localhost")
        self.terminal("git init; git lfs install; git lfs track '*.bin'; git add .; git commit -m Start")
        self.assertIn("oid sha256:", self.terminal("git show HEAD:prices.bin"))
        model = self.enterContext(ScriptedModel("--scripts", self.write("scripts.json", json.dumps(SCRIPTS))))
        config = self.write("node.toml", '[agents]\nowners = ["*"]\nprojects = { shop = ["ben"] }')
        flags = ["--allow-commands", "--projects-path", self.directory / "projects", "--config", config]
        node, ana, ben = self.start_node_with_users(*flags, port=8080, environment={**model.node_environment, "HOME": str(self.directory)})
        anas = ana.stopped_agent("/api/agents", {"prompt": "Edit the notes", "project": "shop"})
        bens = ben.stopped_agent("/api/agents", {"prompt": "Edit the prices", "project": "shop"})
        self.assertIn("git_history_limited", [warning["code"] for warning in anas["warnings"]])
        node.restart()

        # The agent saw the file's content instead of its pointer, and git did not report the file as changed.
        self.terminal(f"mcp-v8 agent apply {anas['agent_id']} --branch notes", ana.token)
        self.assertEqual(self.terminal("git show notes:notes.txt"), "prices\n M notes.txt\n")
        self.assertEqual(self.terminal("git diff --name-only ..notes"), "notes.txt\n")

        self.assertIn("prices.bin", self.terminal(f"mcp-v8 agent apply {bens['agent_id']} --branch prices", ben.token, status=3))
        self.terminal(f"mcp-v8 agent apply {bens['agent_id']}; git commit -am Apply; git lfs fsck", ben.token)
        self.assertIn("oid sha256:", self.terminal("git show HEAD:prices.bin"))
        self.assertEqual(self.terminal("git show HEAD:prices.bin | git lfs smudge"), "prices\nedited\n")
