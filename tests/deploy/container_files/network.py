"""A private network like that of a Compose project: a bridge, a namespace for each service, and DNS for their names."""

import contextlib
from collections.abc import Iterable
from pathlib import Path

from tests.harness.testbed import Process

from .commands import output

# The address of Docker's embedded DNS server, which deploy/haproxy.cfg names.
NAMESERVER = "127.0.0.11"
# The namespace that has the bridge, and from which clients connect. It has no route to the real host.
GATEWAY = "gateway"
GATEWAY_ADDRESS = "172.18.0.1"
# Further addresses of that namespace. A client that binds one looks like another container, or another machine.
NEIGHBOUR_ADDRESS = "172.18.0.200"
REMOTE_ADDRESS = "198.51.100.7"


class DnsServer(Process):
    def wait_ready(self) -> None:
        self.wait_until(f"{self.name} to start", lambda: "started, version" in self.log())

    def log_tail(self) -> str:
        """The startup banners would bury the logs of the nodes."""
        return "" if "started, version" in self.log() else super().log_tail()


class Network:
    def __init__(self, directory: Path, names: Iterable[str], cleanup: contextlib.ExitStack) -> None:
        self._directory = directory
        self.addresses = {name: f"172.18.0.{number}" for number, name in enumerate([GATEWAY, *names], 1)}
        directory.mkdir()
        for name, address in self.addresses.items():
            (directory / name).touch()
            output("unshare", f"--net={directory / name}", "ip", "link", "set", "lo", "up")
            cleanup.callback(output, "umount", "--no-mtab", "--lazy", directory / name)
            if name == GATEWAY:
                self._ip(GATEWAY, "link add name eth0 type bridge")
            else:
                self._ip(GATEWAY, f"link add name {name} up master eth0 type veth peer name eth0 netns {directory / name}")
                cleanup.enter_context(self._dns_server(name))
            self._ip(name, f"address add {address}/24 dev eth0")
            self._ip(name, "link set eth0 up")
            if name != GATEWAY:
                self._ip(name, f"route add default via {GATEWAY_ADDRESS}")
        for address in NEIGHBOUR_ADDRESS, REMOTE_ADDRESS:
            self._ip(GATEWAY, f"address add {address}/32 dev lo")

    def enter(self, name: str) -> list[str]:
        """The prefix that runs a command in a network namespace."""
        return ["nsenter", f"--net={self._directory / name}"]

    def _ip(self, name: str, command: str) -> None:
        output(*self.enter(name), "ip", *command.split())

    def _dns_server(self, name: str) -> DnsServer:
        options = ["--no-daemon", "--log-facility=-", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"]
        options += ["--bind-interfaces", f"--listen-address={NAMESERVER}"]
        options += [f"--host-record={host},{address}" for host, address in self.addresses.items()]
        return DnsServer(*self.enter(name), "dnsmasq", *options, name=f"the DNS server of {name}")
