"""Two network namespaces joined by a virtual cable. A thread in each namespace runs calls for the test."""

from __future__ import annotations

import fcntl
import os
import select
import socket
import struct
import subprocess
import threading
import time
from ipaddress import IPv4Address
from types import TracebackType
from typing import Self

from clussvc.system.net import arp
from clussvc.system.packet_filter.hook import attached_filters
from tests.adapters.consensus.devices.tgt_target import NamespaceThread

HERE_MAC = "52:54:00:00:00:01"
THERE_MAC = "52:54:00:00:00:02"


class Cable:
    """``here`` is the host (192.0.2.1, 2001:db8::1) and ``there`` its neighbour (.2). Both interfaces are eth0."""

    def __init__(self) -> None:
        self.here, self.there = NamespaceThread(), NamespaceThread()

    def lay(self) -> None:
        """Create both interfaces."""
        there = self.there.call(threading.get_native_id)
        self.ip("link", "add", "eth0", "address", HERE_MAC, "type", "veth", "peer", "name", "eth0", "netns", str(there))
        self.ip("link", "set", "eth0", "address", THERE_MAC, on=self.there)

    def __enter__(self) -> Self:
        self.lay()
        for number, end in enumerate((self.here, self.there), start=1):
            self.ip("address", "add", f"192.0.2.{number}/24", "dev", "eth0", on=end)
            self.ip("address", "add", f"2001:db8::{number}/64", "dev", "eth0", "nodad", on=end)
        for end in (self.here, self.there):
            self.ip("link", "set", "eth0", "up", on=end)
        deadline_s = time.monotonic() + 20
        while not all("LOWER_UP" in self.ip("link", "show", "eth0", on=end) for end in (self.here, self.there)):
            assert time.monotonic() < deadline_s, "the cable has no carrier"
            time.sleep(0.02)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.here.close()
        self.there.close()

    def ip(self, *words: str, on: NamespaceThread | None = None) -> str:
        """Run ip(8) at one end."""
        done = (on or self.here).call(
            subprocess.run, ["ip", *words], check=True, capture_output=True, text=True, timeout=20
        )
        return str(done.stdout)

    def filter_modes(self, interface: str = "eth0") -> list[str]:
        """Return where the packet filters of one of the host's interfaces run, such as ``tc``."""
        index = self.here.call(socket.if_nametoindex, interface)
        return [program.mode for program in self.here.call(attached_filters, index)]


class SnoopingCable(Cable):
    """A cable to a switch with IGMP and MLD snooping, which sends membership queries in the given IGMP version."""

    def __init__(self, igmp_version: int = 2) -> None:
        super().__init__()
        self._igmp_version = igmp_version

    def lay(self) -> None:
        there = self.there.call(threading.get_native_id)
        # A machine that has received a version 2 query answers in version 2 for minutes, so a version 3 switch must
        # never send one. The switch queries every two seconds.
        self.ip(
            *("link", "add", "eth0", "address", THERE_MAC, "type", "bridge", "mcast_snooping", "1"),
            *("mcast_igmp_version", str(self._igmp_version), "mcast_query_interval", "200"),
            *("mcast_query_response_interval", "50", "mcast_startup_query_interval", "50"),
            on=self.there,
        )
        # Enable the querier only now: it floods for as long as the response interval that was set when it started.
        self.ip("link", "set", "eth0", "type", "bridge", "mcast_querier", "1", on=self.there)
        self.ip("link", "add", "eth0", "address", HERE_MAC, "type", "veth", "peer", "name", "port", "netns", str(there))
        self.ip("link", "set", "port", "master", "eth0", "up", on=self.there)

    def add_interface(self, name: str) -> None:
        """Connect another interface of the host to the same switch."""
        there = self.there.call(threading.get_native_id)
        self.ip("link", "add", name, "type", "veth", "peer", "name", f"port-{name}", "netns", str(there))
        self.ip("link", "set", f"port-{name}", "master", "eth0", "up", on=self.there)
        self.ip("link", "set", name, "up")

    def who_answers(self, address: str) -> set[str]:
        """Return the MAC addresses in the replies to an ARP request."""
        answers = set()
        listener = self.there.call(
            arp.ArpListener, "eth0", bytes.fromhex(THERE_MAC.replace(":", "")), IPv4Address(address)
        )
        with listener:
            listener.probe()
            while answer := listener.wait(0.3):
                answers.add(answer.hex(":"))
        return answers

    def lets_through(self, group: str) -> bool:
        """Return whether a packet for an IPv6 multicast group reaches the host."""
        receiver = self.here.call(socket.socket, socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x86DD))
        sender = self.there.call(socket.socket, socket.AF_INET6, socket.SOCK_DGRAM)
        with receiver, sender:
            receiver.settimeout(0.2)
            mark = os.urandom(16)
            sender.sendto(mark, (group, 9, 0, self.there.call(socket.if_nametoindex, "eth0")))
            try:
                while mark not in receiver.recv(2048):
                    continue
            except TimeoutError:
                return False
            return True

    def members(self, group: str) -> list[str]:
        """Return the switch ports that have a member of the group."""
        done = self.there.call(
            subprocess.run,
            ["bridge", "mdb", "show", "dev", "eth0"],
            check=True,
            capture_output=True,
            text=True,
            timeout=20,
        )
        lines = [line.split() for line in str(done.stdout).splitlines() if group in line.split()]
        return [words[words.index("port") + 1] for words in lines]


class TapCable(Cable):
    """A cable between two TAP interfaces, whose driver runs XDP programs natively as a real NIC's does.

    A thread copies the frames between them.
    """

    def lay(self) -> None:
        self._ends = [end.call(open_tap) for end in (self.here, self.there)]
        self._stop, self._stopped = os.pipe()
        self.ip("link", "set", "eth0", "address", HERE_MAC)
        self.ip("link", "set", "eth0", "address", THERE_MAC, on=self.there)
        self._carrier = threading.Thread(target=self._carry, daemon=True)
        self._carrier.start()

    def _carry(self) -> None:
        here, there = self._ends
        while True:
            readable, _, _ = select.select([here, there, self._stop], [], [])
            if self._stop in readable:
                return
            for end, other in ((here, there), (there, here)):
                if end in readable:
                    frame = os.read(end, 1 << 16)
                    try:
                        os.write(other, frame)
                    except OSError:
                        # The other interface is not up yet, so the frame is lost.
                        continue

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        os.close(self._stopped)
        self._carrier.join()
        for each in (*self._ends, self._stop):
            os.close(each)
        super().__exit__(kind, error, trace)


def open_tap(flags: int = 0) -> int:
    """Create the TAP interface eth0, and return its descriptor. Only a non-blocking one takes the driver's XDP path."""
    end = os.open("/dev/net/tun", os.O_RDWR | os.O_CLOEXEC | os.O_NONBLOCK)
    set_interface, tap, no_information = 0x400454CA, 0x0002, 0x1000
    fcntl.ioctl(end, set_interface, struct.pack("16sH14x", b"eth0", tap | no_information | flags))
    return end
