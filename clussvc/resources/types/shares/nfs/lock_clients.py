"""The NFSv3 clients that may hold locks, recorded on the group's disk so that the next owner can notify them."""

from __future__ import annotations

import contextlib
from ipaddress import IPv6Address, ip_address
from pathlib import Path
from typing import Final

from clussvc.system.files import replace_file, sync_directory

DIRECTORY: Final = "nsm"
STATE_NUMBER: Final = "state"
KEEP_S: Final = 60.0
"""A record outlives the client's last lock by this time, because Ganesha also releases all locks when it stops."""


def canonical(address: str) -> str:
    """Return the usual spelling of an address, with a mapped IPv4 address as IPv4. Raises ValueError."""
    parsed = ip_address(address.partition("%")[0])
    return str(parsed.ipv4_mapped or parsed) if isinstance(parsed, IPv6Address) else str(parsed)


class LockClients:
    """One empty file for each client, named after its address."""

    def __init__(self, state: Path) -> None:
        self._directory = state / DIRECTORY
        self._expiry_s: dict[str, float] = {}
        self.monitored: dict[str, str] = {}
        """The clients of the running server, each with the name by which that server knows it."""
        self.unnotified: set[str] = set()
        """The clients of the previous server that have not confirmed the notification."""
        for path in self._directory.glob("*"):
            with contextlib.suppress(ValueError):
                self.unnotified.add(canonical(path.name))
        self._recorded = set(self.unnotified)

    def next_state_number(self, unix_time_s: int) -> int:
        """Return an odd number that differs from that of the previous start, even if the disk is full."""
        path, previous = self._directory / STATE_NUMBER, 0
        with contextlib.suppress(OSError, ValueError):
            previous = int(path.read_text())
        number = (max(previous + 2, unix_time_s % 2**30) | 1) % 2**31
        with contextlib.suppress(OSError):
            self._write(STATE_NUMBER, b"%d" % number)
        return number

    def monitor(self, name: str) -> None:
        """Record a client durably, before it gets its first lock. Raises OSError and ValueError."""
        address = canonical(name)
        if address not in self._recorded:
            self._write(address, b"")
            self._recorded.add(address)
        self.monitored[address] = name

    def unmonitor(self, name: str, now_s: float) -> None:
        """Note that a client has no lock left. Raises ValueError."""
        self.monitored.pop(canonical(name), None)
        self._expiry_s[canonical(name)] = now_s + KEEP_S

    def notified(self, address: str, until_s: float) -> None:
        """Note that a client needs no further notification. It may reclaim its locks until that time."""
        self.unnotified.discard(address)
        self._expiry_s[address] = until_s + KEEP_S

    def expire(self, now_s: float) -> None:
        """Remove the records that are no longer needed."""
        for address in self._recorded - self.monitored.keys() - self.unnotified:
            if self._expiry_s[address] <= now_s:
                self._recorded.remove(address)
                del self._expiry_s[address]
                with contextlib.suppress(OSError):
                    (self._directory / address).unlink()

    def _write(self, name: str, content: bytes) -> None:
        if not self._directory.is_dir():
            self._directory.mkdir(0o700)
            sync_directory(self._directory.parent)
        replace_file(self._directory / name, content, mode=0o600, durable=True)
