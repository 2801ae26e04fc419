"""Builds the root file system and the settings of an image. The host's programs replace the base image and its packages."""

import json
import os
import shlex
from pathlib import Path

from tests.harness.conda_fixtures import conda_program
from tests.harness.testbed import Argument

from .commands import output
from .dockerfile import Instruction

HOST_PATHS = ("/bin", "/sbin", "/lib", "/lib64", "/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/usr/share", "/etc/ssl/certs")


def sandbox(root: Path) -> list[Argument]:
    """The start of a Bubblewrap command that runs in a root file system."""
    host = [word for path in HOST_PATHS for word in ("--ro-bind-try", path, path)]
    return ["bwrap", "--unshare-pid", "--bind", root, "/", *host, "--proc", "/proc", "--dev", "/dev", "--chdir", "/"]


class Image:
    def __init__(self, root: Path, instructions: list[Instruction]) -> None:
        self.root = root
        self.environment = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
        self.user = "root"
        self.entrypoint: list[str] = []
        self.command: list[str] = []
        self.health_check: list[str] = []
        self.ports: list[int] = []
        self.packages: set[str] = set()
        self.mounts: list[Argument] = []
        output("install", "--directory", root / "etc/ssl", root / "home", root / "sys", root / "usr/local/bin")
        output("install", "--directory", "--mode=1777", root / "tmp", root / "var/tmp")
        (root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n")
        (root / "etc/group").write_text("root:x:0:\n")
        # As in Debian, useradd creates a group for each user.
        (root / "etc/login.defs").write_text("USERGROUPS_ENAB yes\n")
        for instruction in instructions:
            self._apply(*instruction)
        _, _, self.uid, self.gid, _, home, _ = output(*sandbox(root), "getent", "passwd", self.user).split(":")
        self.environment.setdefault("HOME", home)

    def _apply(self, keyword: str, value: str) -> None:
        match keyword:
            case "RUN":
                for command in value.split("&&"):
                    self._run(command)
            case "COPY":
                # A node needs only the programs. test_build_context.py checks the other files.
                *_, source, destination = shlex.split(value)
                if value.startswith("--from=node:"):
                    self._copy_node(value.removeprefix("--from=node:").partition("-")[0], source, destination)
                elif Path(source).name == "mcp-v8":
                    self.mounts += ["--ro-bind", os.environ["PROGRAM"], destination]
            case "ENV":
                self.environment.update(word.split("=", 1) for word in shlex.split(value))
            case "USER":
                self.user = value
            case "EXPOSE":
                self.ports += map(int, value.split())
            case "HEALTHCHECK":
                self.health_check = ["CMD", *json.loads(value.partition("CMD")[2])]
            case "ENTRYPOINT":
                self.entrypoint = json.loads(value)
            case "CMD":
                self.command = json.loads(value)
            case _:
                raise NotImplementedError(f"add support for {keyword} {value}")

    def _copy_node(self, major_version: str, source: str, destination: str) -> None:
        """conda-forge's Node.js replaces that of the official image. It has the same layout, but needs its shared libraries."""
        program = conda_program("node")
        assert output(program, "--version").startswith(f"v{major_version}."), f"pin Node.js {major_version} in conda_fixtures.py"
        original, copy = program.parents[1] / Path(source).relative_to("/usr/local"), self.root / destination.lstrip("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        if original == program:
            copy.symlink_to("/usr/local/node/bin/node")
            self.mounts += ["--ro-bind", program.parents[1], "/usr/local/node"]
        else:
            copy.mkdir()
            self.mounts += ["--ro-bind", original, destination]

    def _run(self, command: str) -> None:
        match shlex.split(command):
            case ["apt-get", "install", *arguments]:
                self.packages.update(word for word in arguments if not word.startswith("-"))
            case ["apt-get", "update"]:
                pass
            case ["ln", *_, link] if link.startswith("/usr/bin/"):
                # That directory is the host's.
                pass
            case _:
                output(*sandbox(self.root), *self.mounts, "--unshare-net", "sh", "-c", command, env=self.environment)
