"""Starts and stops the services of a Compose project."""

import contextlib
import os
import tempfile
from pathlib import Path

from tests.harness.testbed import ROOT, TIMEOUT_SECS

from .commands import output, run
from .container import Container
from .dockerfile import Instruction, stage
from .image import Image
from .network import GATEWAY, GATEWAY_ADDRESS, Network


def starts_by_default(service: dict) -> bool:
    return "profiles" not in service and service.get("deploy", {}).get("replicas") != 0


def runs_once(service: dict) -> bool:
    return service.get("restart") == "on-failure"


class Deployment:
    def __init__(self, services: dict[str, dict], cleanup: contextlib.ExitStack) -> None:
        self._services = {name: service for name, service in services.items() if starts_by_default(service)}
        self._cleanup = cleanup
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        self._volumes = directory / "volumes"
        self._volumes.mkdir()
        self.network = Network(directory / "network", self._services, cleanup)
        self._images = {}
        for name, service in self._services.items():
            if "build" in service:
                instructions = stage((ROOT / "Dockerfile").read_text(), service["build"].get("target"))
                self._images[service["image"]] = Image(directory / name, instructions)
            elif service["image"].startswith("haproxy:"):
                # The official image also runs as an unprivileged user.
                self._images[service["image"]] = Image(directory / name, [Instruction("USER", "nobody")])
        ports = {port["published"]: (name, port["target"]) for name, service in self._services.items() for port in service.get("ports", [])}
        # Clients connect to the address to which Docker would forward the documented port.
        self._frontend, port = ports["8080"]
        self._url = f"http://{self.network.addresses[self._frontend]}:{port}"
        self.containers: dict[str, Container] = {}

    def up(self) -> None:
        """Creates new containers, and waits for their health checks, the published port and the services that run once."""
        for container in [self._start(name) for name, service in self._services.items() if not runs_once(service)]:
            container.wait_ready()
        command = [*self.network.enter(GATEWAY), "curl", "--disable", "--noproxy", "*", "--fail", f"{self._url}/readyz"]
        self.containers[self._frontend].wait_until("the published port", lambda: run(*command).returncode == 0, interval_secs=0.25)
        for name, service in self._services.items():
            if runs_once(service):
                status = self._start(name).process.wait(TIMEOUT_SECS)
                assert status == 0, f"{name} exited with status {status}"

    def _start(self, name: str) -> Container:
        service = self._services[name]
        container = self.containers[name] = Container(name, service, self._images[service["image"]], self.network, self._volumes)
        self._cleanup.push(container)
        container.start()
        return container

    def down(self) -> None:
        """Stops the containers that depend on others, then the rest, and expects each to exit successfully."""
        servers = [container for container in self.containers.values() if not runs_once(container.service)]
        for is_dependent in True, False:
            group = [container for container in servers if ("depends_on" in container.service) == is_dependent]
            for container in group:
                container.send_stop_signal()
            for container in group:
                status = container.process.wait(TIMEOUT_SECS)
                assert status == 0, f"{container.name} exited with status {status} on its stop signal"

    def run_code(self, *arguments: str) -> str:
        """Runs `mcp-v8 exec` against the published port."""
        command = [*self.network.enter(GATEWAY), os.environ["PROGRAM"], "exec", "--url", self._url, *arguments]
        return output(*command, env={"PATH": os.environ["PATH"]}, cwd=self._volumes)

    def request(self, path: str, *headers: str, peer: str = GATEWAY_ADDRESS, host: str = "localhost:8080") -> tuple[int, str]:
        """Sends a GET to the published port, and returns the status and the body. The defaults are what Docker's host sends."""
        command = [*self.network.enter(GATEWAY), "curl", "--disable", "--noproxy", "*", "--silent", "--interface", peer]
        command += [word for header in (f"Host: {host}", *headers) for word in ("--header", header)]
        body, _, status = output(*command, "--write-out", r"\n%{http_code}", self._url + path).rpartition("\n")
        return int(status), body
