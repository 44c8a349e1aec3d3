"""MAC addresses of an NLB cluster, derived from its primary IP address.

All hosts derive the same address, so it does not have to be assigned. ``w.x.y.z`` stands for the octets of an IPv4
address. For an IPv6 address, the four octets are the XOR of its four 32-bit words.

| mode | cluster's MAC address | IPv4 group joined |
|---|---|---|
| unicast | ``02-bf-w-x-y-z`` | none |
| multicast | ``03-bf-w-x-y-z`` | none |
| IGMP multicast | ``01-00-5e-7f-y-z`` | ``239.255.y.z`` |

Hosts send from their interface's own MAC address, so that no switch learns the cluster's. In unicast mode Microsoft NLB
achieves that with the masked source address ``02-h-w-x-y-z`` for host h.
"""

from __future__ import annotations

from enum import Enum, unique
from ipaddress import IPv4Address, IPv6Address

Address = IPv4Address | IPv6Address

MAC_BYTES = 6
BROADCAST_MAC = b"\xff" * MAC_BYTES


@unique
class OperationMode(Enum):
    """How the hosts share one MAC address. All hosts of a cluster use the same mode."""

    UNICAST = "unicast"
    MULTICAST = "multicast"
    IGMP = "igmp"
    """Multicast with a group membership, so that switches with IGMP snooping forward the frames only to the hosts."""


def address_octets(address: Address) -> bytes:
    """Return the four octets from which the MAC address is derived."""
    if isinstance(address, IPv4Address):
        return address.packed
    words = [int.from_bytes(address.packed[at : at + 4], "big") for at in range(0, 16, 4)]
    return (words[0] ^ words[1] ^ words[2] ^ words[3]).to_bytes(4, "big")


def cluster_mac(mode: OperationMode, address: Address) -> bytes:
    """Return the MAC address to which the cluster's clients send."""
    octets = address_octets(address)
    match mode:
        case OperationMode.UNICAST:
            return b"\x02\xbf" + octets
        case OperationMode.MULTICAST:
            return b"\x03\xbf" + octets
        case OperationMode.IGMP:
            return b"\x01\x00\x5e\x7f" + octets[2:]


def igmp_group(address: Address) -> IPv4Address:
    """Return the group that hosts join in IGMP mode. Its MAC address (RFC 1112) is the cluster's."""
    return IPv4Address(b"\xef\xff" + address_octets(address)[2:])


def heartbeat_mac(mode: OperationMode, address: Address) -> bytes:
    """Return the destination of heartbeats: broadcast in unicast mode, otherwise the cluster's MAC address."""
    return BROADCAST_MAC if mode is OperationMode.UNICAST else cluster_mac(mode, address)


def mac_text(mac: bytes, separator: str = "-") -> str:
    """Format a MAC address. Windows uses the separator ``-``, and Linux ``:``."""
    return mac.hex(separator)


def parse_mac(text: str) -> bytes | None:
    """Parse a MAC address with ``-`` or ``:`` between its octets. Return None if it is invalid."""
    plain = text.strip().replace("-", ":").split(":")
    if len(plain) != MAC_BYTES or not all(len(octet) == 2 for octet in plain):
        return None
    try:
        return bytes.fromhex("".join(plain))
    except ValueError:
        return None
