"""Runs the load balancers with the files in deploy/, in which only addresses and paths are replaced."""

import os
import re
import shutil
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from tests.harness.conda_fixtures import conda_program
from tests.harness.testbed import ROOT, Process, reserve_port, responds

PREFIX = "/js"


class Ports(NamedTuple):
    http: int
    sse: int


class Balancer(Process):
    """`url` and `sse_url` include the path prefix."""

    def __init__(self, program: str | Path, backends: Mapping[str, Ports]) -> None:
        super().__init__(program)
        self.environment = {}
        self.ports = Ports(reserve_port(), reserve_port())
        self.url, self.sse_url = (f"http://127.0.0.1:{port}{PREFIX}" for port in self.ports)
        self._addresses = {f"{name}:8080": f"127.0.0.1:{ports.http}" for name, ports in backends.items()}
        self._addresses |= {f"{name}:8081": f"127.0.0.1:{ports.sse}" for name, ports in backends.items()}

    def install(self, name: str, replacements: Mapping[str, str]) -> Path:
        text = (ROOT / "deploy" / name).read_text()
        for original in replacements:
            assert original in text, f"deploy/{name} no longer contains {original!r}"
        table = {**self._addresses, **replacements}
        copy = self.directory / Path(name).name
        copy.write_text(re.sub("|".join(map(re.escape, table)), lambda match: table[match[0]], text))
        return copy

    def wait_ready(self) -> None:
        self.wait_until(f"{self.name} to be ready", lambda: responds(self.ports.http, "/readyz"))


class HAProxy(Balancer):
    def __init__(self, backends: Mapping[str, Ports], *, has_configured_limit: bool = False) -> None:
        super().__init__(shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin") or "haproxy", backends)
        # Replaces Docker's DNS server. It never answers, so there are no compute nodes.
        resolver = self._cleanup.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        resolver.bind(("127.0.0.1", 0))
        replacements = {
            "bind :8080": f"bind 127.0.0.1:{self.ports.http}",
            "bind :8081": f"bind 127.0.0.1:{self.ports.sse}",
            "127.0.0.11:53": f"127.0.0.1:{resolver.getsockname()[1]}",
        }
        # The configured number of connections may exceed this user's limit on open files.
        limit = [] if has_configured_limit else ["-n", "200"]
        self.flags = ["-db", *limit, "-f", self.install("haproxy.cfg", replacements)]


class Nginx(Balancer):
    def __init__(self, backends: Mapping[str, Ports]) -> None:
        # bin/nginx is a wrapper that would write temporary files into the shared fixture.
        super().__init__(conda_program("nginx").parents[1] / "sbin/nginx", backends)
        (self.directory / "var/tmp/nginx").mkdir(parents=True)
        replacements = {
            "listen 8080": f"listen 127.0.0.1:{self.ports.http}",
            "listen 8081": f"listen 127.0.0.1:{self.ports.sse}",
            "8081 sse": f"{self.ports.sse} sse",
            "/var/run": str(self.directory),
        }
        config = self.install("nginx.conf", replacements)
        # Worker processes would outlive a killed master.
        directives = "daemon off; master_process off;"
        if os.geteuid() == 0:
            # This build defaults to the group `nobody`, which Debian lacks.
            directives += " user root;"
        self.flags = ["-p", self.directory, "-e", "stderr", "-c", config, "-g", directives]


class Traefik(Balancer):
    def __init__(self, backends: Mapping[str, Ports]) -> None:
        super().__init__(conda_program("traefik"), backends)
        replacements = {
            '":8080"': f'"127.0.0.1:{self.ports.http}"',
            '":8081"': f'"127.0.0.1:{self.ports.sse}"',
            "/etc/traefik/routes.yml": str(self.install("traefik/routes.yml", {})),
        }
        self.flags = ["--configFile", self.install("traefik/traefik.yml", replacements)]


BALANCER_TYPES = (HAProxy, Nginx, Traefik)
