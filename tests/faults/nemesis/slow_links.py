"""Delays the packets between hosts. It uses TUN devices, because not every kernel has `tc netem`."""

import collections
import contextlib
import fcntl
import itertools
import os
import select
import socket
import struct
import threading
from collections.abc import Iterator

from . import network
from .nodes import Node
from .timing import now, spawn

TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000
PACKET_BYTES_MAX = 1 << 16
# The kernel drops packets beyond these queues, as a router would.
DEVICE_QUEUE_PACKETS = 10_000
DELAYED_PACKETS_MAX = 50_000
POLL_SECS = 0.05
DEVICE_NUMBERS = itertools.count()


def open_device(node: Node, name: str) -> int:
    """Creates a TUN device in the node's namespace. Closing the descriptor removes the device and its routes."""
    descriptor = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(descriptor, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    network.configure("hub", f"link set dev {name} netns {network.namespace(node.name)}")
    # With a delay in one direction, replies leave through another device than their requests arrived on.
    no_path_filter = f"for device in all eth0 {name}; do echo 0 >/proc/sys/net/ipv4/conf/$device/rp_filter; done"
    network.execute(*network.inside(node.name), "sh", "-ec", no_path_filter)
    network.configure(node.name, f"link set dev {name} txqueuelen {DEVICE_QUEUE_PACKETS} up")
    return descriptor


def forward(devices: dict[str, int], delay_secs: float, stopping: threading.Event) -> None:
    """Passes each packet to the device of its destination address after the delay."""
    delayed: collections.deque[tuple[float, int, bytes]] = collections.deque(maxlen=DELAYED_PACKETS_MAX)
    while not stopping.is_set():
        wait_secs = min(POLL_SECS, max(0, delayed[0][0] - now())) if delayed else POLL_SECS
        readable, _, _ = select.select(list(devices.values()), [], [], wait_secs)
        for source in readable:
            packet = os.read(source, PACKET_BYTES_MAX)
            is_ipv4 = packet[0] >> 4 == 4
            if is_ipv4 and (destination := devices.get(socket.inet_ntoa(packet[16:20]))):
                delayed.append((now() + delay_secs, destination, packet))
        while delayed and delayed[0][0] <= now():
            _, destination, packet = delayed.popleft()
            os.write(destination, packet)


@contextlib.contextmanager
def delayed(links: list[tuple[Node, Node]], delay_secs: float) -> Iterator[None]:
    """Delays the packets from the first to the second node of each link, also on open connections."""
    number = next(DEVICE_NUMBERS)
    with contextlib.ExitStack() as cleanup:
        devices = {}
        for node in dict.fromkeys(itertools.chain(*links)):
            devices[node.address] = open_device(node, f"slow{number}{node.name}")
            cleanup.callback(os.close, devices[node.address])
        stopping = threading.Event()
        cleanup.callback(spawn(forward, devices, delay_secs, stopping).join)
        cleanup.callback(stopping.set)
        for sender, receiver in links:
            route = f"{receiver.address}/32 dev slow{number}{sender.name} src {sender.address} metric {number + 1}"
            network.configure(sender.name, f"route add {route}")
        yield
