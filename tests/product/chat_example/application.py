"""Runs examples/chat with its README's command, in a copy of the files that a fresh clone has."""

import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
from pathlib import Path
from typing import Any

from tests.harness.conda_fixtures import conda_program
from tests.harness.testbed import ROOT, Process, reserve_port

EXAMPLE = Path("examples/chat")


def descendants(pid: int) -> list[int]:
    children: list[int] = []
    for thread in Path(f"/proc/{pid}/task").glob("*"):
        # The thread may have ended since it was listed.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            children += map(int, (thread / "children").read_text().split())
    return children + [process for child in children for process in descendants(child)]


def npm_environment() -> dict[str, str]:
    """Lets npm use the user's mirror and cache, although the application has its own home directory."""
    return {
        "npm_config_userconfig": str(Path.home() / ".npmrc"),
        "npm_config_cache": str(Path.home() / ".npm"),
        "npm_config_update_notifier": "false",
        **{name: value for name, value in os.environ.items() if name.lower() in ("npm_config_registry", "node_extra_ca_certs")},
    }


class Application(Process):
    def __init__(self, program: Path) -> None:
        [command] = re.findall(r"```sh.*\n(.*)\n```", (ROOT / EXAMPLE / "README.md").read_text())
        launcher, *arguments = shlex.split(command)
        node_bin = conda_program("node").parent
        super().__init__(node_bin / launcher, *arguments, name="the chat application", environment=npm_environment())
        self.port = reserve_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.example = self.directory / EXAMPLE
        self.ledger = self.example / "data/payments.jsonl"
        self.environment |= {"PORT": str(self.port), "PATH": f"{self.directory}:{node_bin}:{os.environ['PATH']}"}
        (self.directory / "mcp-v8").symlink_to(program)
        self._copy_sources()

    def _copy_sources(self) -> None:
        command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", str(EXAMPLE), "sdk/typescript", ":(glob)*"]
        for name in subprocess.check_output(command, cwd=ROOT, text=True).splitlines():
            if (ROOT / name).exists():
                (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, self.directory / name)

    def wait_ready(self) -> None:
        self.wait_until("the application to listen on loopback", lambda: f"Open {self.url} " in self.log())

    def kill(self) -> None:
        """Kills npm, the application and its node, with no chance to shut down."""
        if self.process.poll() is None:
            for pid in descendants(self.process.pid):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        super().kill()

    def query_node(self, expression: str) -> Any:
        """Evaluates an expression with `js`, a second client of the application's node."""
        script = f"""import {{ local }} from "mcp-v8-client";
            const js = await local("data/node");
            console.log(JSON.stringify(await {expression}));
            await js.close();"""
        return json.loads(subprocess.check_output(["node", "--eval", script], cwd=self.example, env=self.environment))

    def running_tasks(self) -> list[object]:
        return self.query_node('Array.fromAsync(js.tasks({ status: "running" }))')

    def payments(self) -> list[object]:
        return [json.loads(line) for line in self.ledger.read_text().splitlines()] if self.ledger.exists() else []
