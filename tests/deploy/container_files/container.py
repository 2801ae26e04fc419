"""Runs one resolved Compose service in namespaces, with its user, variables, mounts and command."""

import contextlib
import os
import signal
from pathlib import Path

from tests.harness.testbed import Argument, Process

from .commands import output, run
from .image import Image, sandbox
from .network import NAMESERVER, Network

APPLIED_ATTRIBUTES = {
    *("build", "cap_drop", "command", "entrypoint", "environment", "healthcheck", "hostname", "image", "ports", "read_only"),
    *("stop_signal", "tmpfs", "volumes"),
}
# These take effect only with an engine, in tests/deploy/containers. Bubblewrap always sets no-new-privileges.
# Of `security_opt`, only `systempaths` is applied.
ENGINE_ATTRIBUTES = {
    *("depends_on", "logging", "mem_limit", "networks", "pids_limit", "pull_policy", "restart", "security_opt", "stop_grace_period"),
}


class Container(Process):
    """Like a container that Compose recreates, a new instance retains only the named volumes in the directory `volumes`."""

    has_own_session = True

    def __init__(self, name: str, service: dict, image: Image, network: Network, volumes: Path) -> None:
        unknown = service.keys() - APPLIED_ATTRIBUTES - ENGINE_ATTRIBUTES
        assert not unknown, f"add support for these attributes of {name}: {unknown}"
        super().__init__(*network.enter(name), name=name)
        self.service = service
        self.image = image
        hostname = service.get("hostname", name)
        variables = {"HOSTNAME": hostname, **image.environment, **service.get("environment", {})}
        # Docker removes a variable without a value, even if the image sets it.
        variables = {variable: value for variable, value in variables.items() if value is not None}
        # A debug build would otherwise verify every state that it stores, which the image's release build does not.
        self.environment = {"MCP_V8_VERIFY_STATES": "false", **variables}
        self._switch_user = ["setpriv", f"--reuid={image.uid}", f"--regid={image.gid}", "--clear-groups", "--inh-caps=-all"]
        self._switch_user += [f"--bounding-set=-{capability.lower()}" for capability in service.get("cap_drop", [])]
        root = self.directory / "root"
        output("cp", "--archive", image.root, root)
        (root / "etc/hosts").write_text(f"127.0.0.1 localhost\n::1 localhost\n{network.addresses[name]} {hostname}\n")
        (root / "etc/resolv.conf").write_text(f"nameserver {NAMESERVER}\noptions ndots:0\n")
        self.flags += [*sandbox(root), *image.mounts, *self._mounts(volumes), "--as-pid-1", "--unshare-uts", "--hostname", hostname]
        if "systempaths=unconfined" in service.get("security_opt", []):
            # Like Docker, Bubblewrap covers parts of /proc.
            self.flags += ["sh", "-c", 'mount --no-mtab --types proc proc /proc && exec "$@"', "sh"]
        self.flags += [*self._switch_user, *self._command()]

    def _command(self) -> list[str]:
        entrypoint, command = self.service.get("entrypoint"), self.service.get("command")
        if entrypoint is not None:
            return [*entrypoint, *(command or [])]
        return [*self.image.entrypoint, *(command or self.image.command)]

    def _mounts(self, volumes: Path) -> list[Argument]:
        flags: list[Argument] = []
        for index, target in enumerate(self.service.get("tmpfs", [])):
            source = self.directory / f"tmpfs-{index}"
            source.mkdir()
            # Docker's tmpfs is noexec, and Bubblewrap's is not.
            output("mount", "--no-mtab", "--types", "tmpfs", "--options", "noexec,nosuid,nodev", "tmpfs", source)
            self._cleanup.callback(output, "umount", "--no-mtab", "--lazy", source)
            flags += ["--bind", source, target]
        for index, volume in enumerate(sorted(self.service.get("volumes", []), key=lambda volume: volume["target"])):
            if volume["type"] == "bind":
                source = Path(volume["source"])
                # The parents that Bubblewrap creates may be accessible to root only.
                flags += ["--dir", Path(volume["target"]).parent]
            else:
                source = volumes / volume["source"] if "source" in volume else self.directory / f"volume-{index}"
                # A new volume inherits the owner and mode of its mount point in the image. Otherwise root owns it.
                mount_point = self.image.root / volume["target"].lstrip("/")
                if mount_point.exists() and not source.exists():
                    output("cp", "--archive", mount_point, source)
                source.mkdir(exist_ok=True)
            flags += ["--ro-bind" if volume.get("read_only") else "--bind", source, volume["target"]]
        return [*flags, "--remount-ro", "/"] if self.service.get("read_only") else flags

    def _find_init(self) -> int | None:
        """Returns the container's first process, once Bubblewrap has finished the mounts."""
        for pid in Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if Path(f"/proc/{pid}/comm").read_text() != "bwrap\n":
                    return int(pid)
        return None

    def _init(self) -> int:
        return self.wait_until(f"{self.name} to start", self._find_init)

    def _enter(self) -> list[str]:
        return ["nsenter", f"--target={self._init()}", "--mount", "--net", "--pid", "--uts", "--root", "--wd", *self._switch_user]

    def execute(self, *command: str) -> str:
        """Like `docker compose exec`. Expects success, and returns the output."""
        return output(*self._enter(), *command, env=self.environment)

    def wait_ready(self) -> None:
        if check := self.service.get("healthcheck", {}).get("test", self.image.health_check):
            assert check[0] == "CMD", f"add support for this health check: {check}"
            command = [*self._enter(), *check[1:]]
            self.wait_until(f"{check} in {self.name}", lambda: run(*command, env=self.environment).returncode == 0, interval_secs=0.25)

    def send_stop_signal(self) -> None:
        os.kill(self._init(), signal.Signals[self.service.get("stop_signal", "SIGTERM")])

    def kill(self) -> None:
        # Killing Bubblewrap would leave the container running.
        if self.process.poll() is None and (pid := self._find_init()):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
            self.process.wait()
        super().kill()
