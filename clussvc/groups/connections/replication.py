"""The messages that copy lists of connections between nodes, with the state of their sender and their receiver.

A message replaces some buckets of one address's table, and is answered with one byte. The receiver accepts it only if
its own configuration has the same owner and epoch. After a refusal or a lost connection the sender sends everything
again, so no failure needs more than that to be repaired.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Final

from clussvc.groups.connections.table import BUCKET_ENTRIES_MAX, BUCKETS, ENTRY_BYTES, Table
from clussvc.groups.connections.tracker import Offer, TrackedAddress
from clussvc.model.ids import NodeId

ACCEPTED: Final = b"+"
REFUSED: Final = b"-"
MESSAGE_BYTES: Final = 128 * 1024
"""A message ends with the bucket that takes it beyond this size."""

_FORMAT: Final = 1
_HEAD: Final = struct.Struct("!B??QQB")
"""The format version, whether it is a handover, whether it begins a complete table, the sender's session, the epoch,
and the size of the address. The address and the buckets follow.
"""
_BUCKET: Final = struct.Struct("!BI")
"""The number and the size of a bucket."""

Address = IPv4Address | IPv6Address


def messages(address: Address, offer: Offer, sent: Offer | None, session: int) -> Iterator[bytes]:
    """Yield at least one message. Together they update a receiver that has accepted ``sent``, or nothing.

    ``session`` identifies the sender's process, which has forgotten whatever an earlier process listed.
    """
    if sent is not None and (sent.epoch, sent.is_handover) != (offer.epoch, offer.is_handover):
        sent = None
    begins, body = sent is None, bytearray()
    for number in range(BUCKETS):
        data = offer.table.buckets.get(number, b"")
        if sent is None or data != sent.table.buckets.get(number, b""):
            body += _BUCKET.pack(number, len(data)) + data
        if len(body) >= MESSAGE_BYTES or number == BUCKETS - 1:
            head = _HEAD.pack(_FORMAT, offer.is_handover, begins, session, offer.epoch, len(address.packed))
            yield head + address.packed + body
            begins, body = False, bytearray()


@dataclass(frozen=True, slots=True, kw_only=True)
class _Message:
    address: Address
    is_handover: bool
    begins: bool
    session: int
    epoch: int
    buckets: Mapping[int, bytes]


def _decode(data: bytes) -> _Message:
    """Raises ValueError or struct.error."""
    version, is_handover, begins, session, epoch, address_bytes = _HEAD.unpack_from(data)
    if version != _FORMAT:
        raise ValueError("unknown format")
    at = _HEAD.size + address_bytes
    address, buckets = ip_address(data[_HEAD.size : at]), {}
    while at < len(data):
        number, size = _BUCKET.unpack_from(data, at)
        at += _BUCKET.size + size
        count, rest = divmod(size, ENTRY_BYTES[address.version])
        if rest or count > BUCKET_ENTRIES_MAX or at > len(data) or number in buckets:
            raise ValueError("malformed bucket")
        buckets[number] = data[at - size : at]
    return _Message(
        address=address, is_handover=is_handover, begins=begins, session=session, epoch=epoch, buckets=buckets
    )


@dataclass(slots=True, kw_only=True)
class _Copy:
    """The list of one owner."""

    sender: NodeId
    session: int
    epoch: int
    buckets: dict[int, bytes] = field(default_factory=dict)


class ReceivedLists:
    """The lists that other nodes have sent to this one. Every method takes a time that is independent of their size."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._addresses: Mapping[Address, TrackedAddress] = {}
        self._copies: dict[Address, _Copy] = {}
        self._orphans: list[tuple[Address, Table]] = []

    def update(self, addresses: Mapping[Address, TrackedAddress]) -> None:
        """Follow the configuration. The list of an owner that has lost its address becomes orphans."""
        self._addresses = addresses
        for address, copy in list(self._copies.items()):
            tracked = addresses.get(address)
            if tracked is None or (tracked.owner, tracked.epoch) != (copy.sender, copy.epoch):
                self._retire(address)

    def receive(self, sender: NodeId, data: bytes) -> bytes:
        """Process a message of an authenticated node, and return the reply."""
        try:
            message = _decode(data)
        except ValueError, struct.error:
            return REFUSED
        tracked = self._addresses.get(message.address)
        owner = self._node if message.is_handover else sender
        if tracked is None or (tracked.owner, tracked.epoch) != (owner, message.epoch):
            return REFUSED
        if message.is_handover:
            if len(self._orphans) >= BUCKETS * len(self._addresses):
                return REFUSED
            self._add_orphans(message.address, message.buckets)
            return ACCEPTED
        copy = self._copies.get(message.address)
        if copy is None or copy.session != message.session:
            if not message.begins:
                return REFUSED
            self._retire(message.address)
            copy = self._copies[message.address] = _Copy(sender=sender, session=message.session, epoch=message.epoch)
        copy.buckets.update(message.buckets)
        return ACCEPTED

    @property
    def has_orphans(self) -> bool:
        """Whether :meth:`take_orphans` would return anything."""
        return bool(self._orphans)

    def take_orphans(self) -> list[tuple[Address, Table]]:
        """Remove and return the lists of former owners, and the orphans that other nodes have handed over."""
        taken, self._orphans = self._orphans, []
        return taken

    def count(self, address: Address) -> int:
        """Return the number of connections in the current owner's list."""
        copy = self._copies.get(address)
        return len(Table(ENTRY_BYTES[address.version], copy.buckets)) if copy else 0

    def _retire(self, address: Address) -> None:
        if copy := self._copies.pop(address, None):
            self._add_orphans(address, copy.buckets)

    def _add_orphans(self, address: Address, buckets: Mapping[int, bytes]) -> None:
        if filled := {number: data for number, data in buckets.items() if data}:
            self._orphans.append((address, Table(ENTRY_BYTES[address.version], filled)))
