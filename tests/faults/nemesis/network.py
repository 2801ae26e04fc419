"""Network namespaces: one for each node, and a hub with the bridge and the clients. None has a route to the outside."""

import contextlib
import ctypes
import os
import subprocess
from collections.abc import Iterator

SUBNET = "10.77.0"
HUB_ADDRESS = f"{SUBNET}.254"
# An agent's tools cannot reach its model's host, so the model has its own address in the hub.
MODEL_ADDRESS = f"{SUBNET}.253"
CLONE_NEWNET = 0x40000000


def namespace(host: str) -> str:
    """The process id in the name lets several runs share a machine."""
    return f"nemesis{os.getpid()}-{host}"


def inside(host: str) -> list[str]:
    """The prefix of a command that runs in the host's namespace."""
    return ["nsenter", f"--net=/run/netns/{namespace(host)}"]


def execute(*command: str, stdin: str = "") -> None:
    subprocess.run(command, input=stdin, text=True, check=True, timeout=60)


def configure(host: str, *commands: str) -> None:
    execute("ip", "-n", namespace(host), "-batch", "-", stdin="\n".join(commands))


def nft(host: str, script: str) -> None:
    execute(*inside(host), "nft", "-f", "-", stdin=script)


@contextlib.contextmanager
def isolated(addresses: dict[str, str]) -> Iterator[None]:
    """Creates the hosts, and moves this thread into the hub. Only threads that start afterwards are in the hub too."""
    with contextlib.ExitStack() as cleanup:
        for host in ["hub", *addresses]:
            execute("ip", "netns", "add", namespace(host))
            cleanup.callback(execute, "ip", "netns", "del", namespace(host))
        configure("hub", "link set lo up", "link add name br0 type bridge", "link set br0 up")
        configure("hub", f"addr add {HUB_ADDRESS}/24 dev br0", f"addr add {MODEL_ADDRESS}/24 dev br0")
        for host, address in addresses.items():
            configure("hub", f"link add name {host} type veth peer name eth0 netns {namespace(host)}", f"link set dev {host} master br0 up")
            configure(host, "link set lo up", f"addr add {address}/24 dev eth0", "link set eth0 up")
        with open(f"/run/netns/{namespace('hub')}") as hub:
            if ctypes.CDLL(None, use_errno=True).setns(hub.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), "cannot enter the hub's network namespace")
        yield
