"""An empty project outside the repository, whose PATH has the JavaScript tools but no server, Python or Rust."""

import contextlib
import json
import os
import platform
import shutil
import signal
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path
from typing import Any

from tests.harness.conda_fixtures import conda_program
from tests.harness.fixture_cache import ROOT
from tests.harness.npm_fixtures import npm_fixture

from .registry import Registry

APPLICATION = Path(__file__).resolve().parent / "application"
MANIFEST = json.loads((ROOT / "sdk/typescript/package.json").read_text())
CPU = {"x86_64": "x64", "aarch64": "arm64"}[platform.machine()]
CLIENT, LAUNCHER, SERVER = "mcp-v8-client", "mcp-v8", f"mcp-v8-linux-{CPU}"
WAIT_SECS = 600

BUNDLERS, FRAMEWORKS, MANAGERS, MCP_SDK, WORKERD = (
    npm_fixture(name) / "node_modules" for name in ("bundlers", "frameworks", "package-managers", "mcp-sdk", "workerd")
)
PROGRAMS = {
    **{name: conda_program("node").with_name(name) for name in ("node", "npm", "npx")},
    **{name: BUNDLERS / ".bin" / name for name in ("attw", "esbuild", "publint")},
    # git and the shims of pnpm need these utilities.
    **{name: shutil.which(name) for name in ("sh", "git", "basename", "dirname", "readlink", "sed", "uname")},
    "node20": shutil.which("node"),
    "pnpm": MANAGERS / f"@pnpm/exe.linux-{CPU}/pnpm",
    "pnpm10": MANAGERS / "pnpm10/bin/pnpm.cjs",
    "bun": min(MANAGERS.glob("@oven/bun-linux-*/bin/bun")),
    "deno": BUNDLERS / f"@deno/linux-{CPU}-glibc/deno",
    "workerd": WORKERD / ".bin/workerd",
}
OFFLINE_SETTINGS = {
    "npm_config_audit": "false",
    "npm_config_update_notifier": "false",
    "pnpm_config_update_notifier": "false",
    "DENO_NO_UPDATE_CHECK": "1",
    "DO_NOT_TRACK": "1",
    "NEXT_TELEMETRY_DISABLED": "1",
}


def pack(directory: Path, program: str | Path, cpu: str = CPU, umask: int = 0o022) -> None:
    """Includes only V8's notice, because the full list needs Cargo."""
    arguments = [directory, program, MANIFEST["version"], cpu, "1", ROOT / "packaging/notices/v8.txt"]
    subprocess.run([ROOT / "packaging/npm_packages.py", "server", *arguments], check=True, umask=umask)
    subprocess.run([ROOT / "packaging/typescript-client", directory], check=True, umask=umask)


def archive(name: str) -> Path:
    return Path(os.environ["NPM_ARCHIVES"], f"{name}-{MANIFEST['version']}.tgz")


class ProjectTestCase(unittest.TestCase):
    def setUp(self) -> None:
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.project, self.bin, self.home = (self.scratch / name for name in ("my project", "bin", "home"))
        shutil.copytree(APPLICATION, self.project)
        (self.project / "package.json").write_text('{"private": true, "scripts": {"start": "node main.mjs"}}')
        self.home.mkdir()
        self.bin.mkdir()
        for name, path in PROGRAMS.items():
            (self.bin / name).symlink_to(path)
        self.registry = self.enterContext(Registry())
        threading.Thread(target=self.registry.serve_forever, args=[0.05]).start()
        self.addCleanup(self.registry.shutdown)
        self.env = {"PATH": str(self.bin), "HOME": str(self.home), "TMPDIR": str(self.home), "NO_COLOR": "1", **OFFLINE_SETTINGS}
        self.env |= dict.fromkeys(["npm_config_registry", "NPM_CONFIG_REGISTRY", "pnpm_config_registry"], self.registry.url)

    def tearDown(self) -> None:
        self.assertEqual([name for name in self.registry.requested if "mcp-v8" in name], [], "these names are not ours in the registry")

    def start(self, *command: str | Path, **options: Any) -> subprocess.Popen[str]:
        defaults = {"cwd": self.project, "env": self.env, "stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        process = self.enterContext(subprocess.Popen(command, text=True, start_new_session=True, **defaults | options))

        def stop() -> None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)

        self.addCleanup(stop)
        return process

    def output(self, *command: str | Path, status: int = 0, **options: Any) -> str:
        """Returns both output streams, so that a comparison also finds warnings."""
        process = self.start(*command, stderr=subprocess.STDOUT, **options)
        output = process.communicate(timeout=WAIT_SECS)[0]
        self.assertEqual(process.returncode, status, f"{command}\n{output}")
        return output.strip()

    def install(self, *names: str, manager: str = "npm add") -> None:
        self.output(*manager.split(), *map(archive, names))

    def assert_runs(self, *command: str | Path, **options: Any) -> None:
        """By default, the command runs outside the project."""
        self.assertEqual(self.output(*command, **{"cwd": self.home} | options), "42")
